#!/bin/bash
# images.sh [NAME...]: builds Cask's images, and those the lab and the example
# need, from bin/ (make build) into docker-archives under ${CASK_CACHE:-~/.cache/cask},
# cached by content. Prints one path for each image, by default for all but those
# of tests: suite is for the pods of Kubernetes' storage suite, network-policies
# enforces these on the lab, and smb is large and only for shares with smbSecret.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

BASE=docker.io/library/debian:bookworm-slim
PREFIX=${CASK_IMAGE_PREFIX:-localhost/}
TAG=${CASK_IMAGE_TAG:-dev}
PRODUCT=(operator csi target replica ioc mover nfs)
SIDECARS=(csi-provisioner csi-attacher csi-resizer csi-snapshotter csi-snapshot-controller)
KEEP=5 # other checkouts may be about to load theirs
ALL=("${PRODUCT[@]}" "${SIDECARS[@]}" postgres)
KNOWN=("${ALL[@]}" smb suite network-policies)
SUITE=$ROOT/test/conformance/kubernetes

# builder is buildah with all of its state in the cache.
builder() { buildah --root "$CACHE/buildah" --runroot "$CACHE/buildah-run" "$@"; }

# exclusively COMMAND... lets one builder work at a time, and leaves none of
# its containers mounted.
exclusively() (
  flock 8
  trap 'builder rm --all >/dev/null 2>&1' EXIT
  "$@"
) 8>"$CACHE/buildah.lock"

base_archive() {
  local exclude=() path
  for path in man doc info locale 'zoneinfo/right' 'zoneinfo/posix'; do
    exclude+=(--dpkgopt="path-exclude=/usr/share/$path/*")
  done
  step "making the Debian base image"
  low_descriptors mmdebstrap --variant=minbase --include=usr-is-merged --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr \
    "${exclude[@]}" --format=tar bookworm "$1" "$(debian_source)" 2>"$CACHE/base.log" ||
    die "mmdebstrap failed; read $CACHE/base.log"
}

# ensure_base makes sure that the builder knows the base image.
ensure_base() {
  cached "$CACHE/images/base-$BASE_KEY.tar" base_archive
  builder images -q "$BASE" 2>/dev/null | grep -q . && [ "$(cat "$CACHE/buildah.base" 2>/dev/null)" = "$BASE_KEY" ] && return
  local container
  container=$(builder from scratch)
  builder add -q "$container" "$CACHE/images/base-$BASE_KEY.tar" / >/dev/null
  builder config --cmd /bin/bash --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
  builder commit -q --rm "$container" "$BASE" >/dev/null
  echo "$BASE_KEY" >"$CACHE/buildah.base"
}

# image_of NAME prints the full name of an image.
image_of() {
  case $1 in
  postgres) echo "${PREFIX}cask-example-postgres:$TAG" ;;
  suite) echo localhost/kubernetes-storage-suite:dev ;;
  network-policies) echo localhost/network-policies:dev ;;
  csi-*) echo "${PREFIX}$1:$TAG" ;;
  *) echo "${PREFIX}cask-$1:$TAG" ;;
  esac
}

# suite_names prints the names by which the suite's pods ask for their images.
suite_names() {
  "$SUITE_DIR/storage.test" -list-images 2>/dev/null |
    grep -E '^registry\.k8s\.io/(e2e-test-images/(agnhost|busybox|nginx|jessie-dnsutils)|pause):' | sort
}

# program_of NAME prints the program of bin/ that an image has, if any.
program_of() {
  case $1 in
  nfs | smb) echo bin/cask-share ;;
  *) [[ " ${PRODUCT[*]} " != *" $1 "* ]] || echo "bin/cask-$1" ;;
  esac
}

# key_of NAME prints a hash of all that goes into an image.
key_of() {
  local image
  image=$(image_of "$1")
  case $1 in
  suite) content_key "$SUITE/Dockerfile" "$SUITE_DIR/agnhost" -- "$BASE_KEY" "$(suite_names)" ;;
  postgres) content_key "$ROOT/deploy/examples/postgres" -- "$image" "$BASE_KEY" ;;
  network-policies) content_key "$POLICY_DIR/$1" "$ROOT/hack/lab/archive.sh" -- "$image" ;;
  csi-*) content_key "$SIDECAR_DIR/$1" "$ROOT/hack/lab/archive.sh" -- "$image" ;;
  nfs | smb) content_key "$ROOT"/{Dockerfile,bin/cask-share,hack/share-root.sh,hack/debian.sh} -- "$image" ;;
  *) content_key "$ROOT/Dockerfile" "$ROOT/bin/cask-$1" -- "$image" "$BASE_KEY" ;;
  esac
}

# process_limit prints the highest limit that a build can set without CAP_SYS_RESOURCE. Debian 12's
# buildah first lowers its own to pid_max.
process_limit() { { ulimit -Hu && cat /proc/sys/kernel/pid_max; } | grep -v unlimited | sort -n | sed -n 1p; }

# bud LABEL ARGUMENT... OUT builds an image and writes its archive to OUT.
bud() {
  local name=$1 out=${*: -1} image
  image=$(image_of "$name")
  ensure_base
  step "building image $image"
  # Debian 13's buildah would raise the limits, and fail without CAP_SYS_RESOURCE.
  builder bud -q --ulimit "nofile=$(ulimit -Hn)" --ulimit "nproc=$(process_limit)" \
    --layers --pull-never --network host --isolation chroot -t "$image" "${@:2:$#-2}" >"$CACHE/image-$name.log" 2>&1 ||
    die "building $image failed; read $CACHE/image-$name.log"
  builder push -q "$image" "docker-archive:$out:$image" 2>>"$CACHE/image-$name.log" ||
    die "writing the archive of $image failed; read $CACHE/image-$name.log"
  builder rmi --prune >/dev/null 2>>"$CACHE/image-$name.log" || true # what the image was before
}

# name_archive ARCHIVE NAME... has the image imported under these names instead.
name_archive() {
  local work manifest
  work=$(mktemp -d)
  tar -xf "$1" -C "$work"
  manifest=$(jq -c '.[0].RepoTags = $ARGS.positional' --args "${@:2}" <"$work/manifest.json")
  echo "$manifest" >"$work/manifest.json"
  (cd "$work" && tar -cf "$1" -- *)
  rm -r "$work"
}

make_suite_image() {
  local names
  mapfile -t names < <(suite_names)
  bud suite -f "$SUITE/Dockerfile" "$SUITE_DIR" "$1"
  name_archive "$1" "${names[@]}"
}

# make_share_image NAME OUT takes the root that the tests of shares use.
make_share_image() (
  root=$("$ROOT/hack/share-root.sh" "$1")
  context=$2.context
  trap 'rm -rf "$context"' EXIT
  mkdir -p "$context/bin"
  cp "$ROOT/bin/cask-share" "$context/bin"
  cp -al "$root" "$context/tools"
  exclusively bud "$1" --target "$1" --build-arg PROGRAMS=prebuilt --build-arg TOOLS=unpacked -f "$ROOT/Dockerfile" "$context" "$2"
)

# make_image NAME OUT
make_image() {
  case $1 in
  suite) exclusively make_suite_image "$2" ;;
  nfs | smb) make_share_image "$1" "$2" ;;
  postgres) exclusively bud "$1" "$ROOT/deploy/examples/postgres" "$2" ;;
  network-policies) "$ROOT/hack/lab/archive.sh" "$POLICY_DIR/$1" "$(image_of "$1")" "$2" ;;
  csi-*) "$ROOT/hack/lab/archive.sh" "$SIDECAR_DIR/$1" "$(image_of "$1")" "$2" ;;
  *) exclusively bud "$1" --target "$1" --build-arg PROGRAMS=prebuilt --build-arg TOOLS=installed -f "$ROOT/Dockerfile" "$ROOT" "$2" ;;
  esac
}

# use FILE prints it, and of its image's archives keeps the last few used.
use() {
  local old
  touch "$1"
  echo "$1"
  ls -t "${1%-*.tar}"-????????????????.tar | tail -n +"$((KEEP + 1))" | while read -r old; do rm -f "$old" "$old.lock"; done
}

main() {
  local name file program
  [ $# -gt 0 ] || set -- "${ALL[@]}"
  BASE_KEY=$(declare -f base_archive | sha256sum | cut -c1-16)
  mkdir -p "$CACHE"
  SIDECAR_DIR=$("$ROOT/hack/lab/build.sh" sidecars)
  [[ " $* " != *" suite "* ]] || SUITE_DIR=$("$ROOT/hack/lab/build.sh" suite)
  [[ " $* " != *" network-policies "* ]] || POLICY_DIR=$("$ROOT/hack/lab/build.sh" policies)
  for name in "$@"; do
    [[ " ${KNOWN[*]} " == *" $name "* ]] || die "no image $name; there are: ${KNOWN[*]}"
    program=$(program_of "$name")
    [ -z "$program" ] || [ -x "$ROOT/$program" ] || die "no $program; run make build first"
    file=$CACHE/images/$name-$(key_of "$name").tar
    cached "$file" make_image "$name" >&2
    use "$file"
  done
}

main "$@"
