#!/bin/bash
# release.sh VERSION: writes build/release/VERSION, the directory that Cask is installed from.
#   PREFIX=registry.example/storage/   where the images will be; localhost/ without it
#   URL=https://example/downloads      where the archives of the kubectl plugin will be
#   ARCHS=amd64 SYSTEMS=linux IMAGES=cask-   for a quick try: parts of the release
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"

VERSION=$1
PREFIX=${PREFIX:-localhost} PREFIX=${PREFIX%/}/
URL=${URL:-https://github.com/cask-storage/cask/releases/download/$VERSION}
read -ra ARCHS <<<"${ARCHS:-amd64 arm64}"
read -ra SYSTEMS <<<"${SYSTEMS:-linux darwin}"
# What the CSI plugin runs, with a shell for fsck.xfs. Only xfs_scrub needs Python and ICU.
TOOLS=(e2fsprogs xfsprogs util-linux mount dash coreutils grep base-files python3- libicu72- awk- debconf- dpkg-)
# What the IO container runs in addition, and the libraries of that.
IOC_TOOLS=(qemu-system-common:/usr/bin/qemu-storage-daemon smartmontools:/usr/sbin/smartctl
  libaio1 libfuse3-3 libglib2.0-0 libgnutls30 libnuma1 libstdc++6 liburing2 libzstd1)

# archive DIRECTORY NAME... prints a tar of files there, the same for the same files.
archive() { tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -C "$1" -c -- "${@:2}"; }

# builder is buildah without mounts.
builder() { buildah --storage-driver vfs --root "$WORK/buildah" --runroot "$WORK/buildah-run" "$@"; }

# short_name IMAGE is it without registry and tag.
short_name() {
  local name=${1##*/}
  echo "${name%:*}"
}

# generate ARGUMENT... runs deploy/generate with the images of this release.
generate() {
  local name images=(-image-prefix "${PREFIX}cask-" -image-tag "$VERSION")
  for name in provisioner attacher resizer snapshotter snapshot-controller; do
    images+=("-$name-image" "${PREFIX}csi-$name:$VERSION")
  done
  go run ./deploy/generate "${images[@]}" "$@"
}

# manifests writes what Kubernetes and Helm install, with the names of the images.
manifests() {
  local tree=$WORK/tree helm
  step "manifests and chart"
  mkdir "$tree"
  cp -r deploy charts "$tree"
  find "$tree" -name '*.go' -delete # or go finds packages there
  sed -i "s/^version: .*/version: ${VERSION#v}/; s/^appVersion: .*/appVersion: $VERSION/" "$tree/charts/cask/Chart.yaml"
  helm=$(hack/lab/build.sh helm)/helm
  HELM=$helm generate -root "$tree"
  cp "$tree"/deploy/cask-{operator,network-policies,snapshot-controller}.yaml "$OUT"
  cp "$tree/deploy/monitoring/alerts.yaml" "$OUT/cask-alerts.yaml"
  cp "$tree"/deploy/examples/{storagepool,storageclass,volumesnapshotclass,volumegroupsnapshotclass}.yaml "$OUT"
  sed -s '1{/^---/!i ---
}' "$tree"/deploy/crd/*.yaml >"$OUT/cask-crds.yaml"
  archive "$tree/charts" cask | gzip -n9 >"$OUT/cask-${VERSION#v}.tgz"
  archive "$tree/deploy/monitoring" dashboards | gzip -n9 >"$OUT/cask-dashboards.tar.gz"
}

# program_file NAME ARCH prints where the program of an image is.
program_file() {
  case $1 in
  cask-nfs | cask-smb) echo "$WORK/$2/$1/bin/cask-share" ;;
  *) echo "$WORK/$2/$1/bin/$1" ;;
  esac
}

# program NAME ARCH compiles what an image runs, into the directory that the image is made of.
program() {
  local out root
  out=$(program_file "$1" "$2")
  [ ! -e "$out" ] || return 0
  step "$1 for $2"
  case $1 in
  csi-*) sidecar "$1" "$2" "$out" ;;
  cask-nfs | cask-smb)
    GOARCH=$2 hack/build.sh share "$out" "$VERSION"
    # A cache of its own, so that a release has Debian's newest fixes.
    root=$(CASK_CACHE=$WORK/cache hack/share-root.sh "${1#cask-}" "$2")
    mv "$root" "$WORK/$2/$1/tools"
    ;;
  *) GOARCH=$2 hack/build.sh "${1#cask-}" "$out" "$VERSION" ;;
  esac
  [ "$1" != cask-csi ] || tools "$2" "$WORK/$2/$1/tools"
  [ "$1" != cask-ioc ] || tools "$2" "$WORK/$2/$1/tools" "${IOC_TOOLS[@]}"
}

# sidecar NAME ARCH OUT compiles one of the CSI sidecars of Kubernetes.
sidecar() (
  cd hack/lab/sidecars
  export CGO_ENABLED=0 GOARCH=$2 GOWORK=off
  go build -trimpath -buildvcs=false -ldflags "-s -w" -o "$3" "$(go list tool | grep "/${1/csi-snapshot-c/snapshot-c}\$")"
)

# tools ARCH DIRECTORY PACKAGE... unpacks these and TOOLS there, without translations and character sets. Of the
# documentation it keeps the licenses.
tools() {
  hack/debian.sh "$@" "${TOOLS[@]}"
  rm -r "$2"/usr/share/{bash-completion,info,locale,man} "$2"/usr/lib/*/gconv
  find "$2/usr/share/doc" ! -type d ! -name copyright -delete
}

# build_image IMAGE ARCH
build_image() {
  local name file=Dockerfile
  name=$(short_name "$1")
  if [[ $name = csi-* ]]; then
    file=$WORK/$name.Dockerfile
    printf 'FROM scratch AS %s\nCOPY bin/ /\nENTRYPOINT ["/%s"]\n' "$name" "$name" >"$file"
  fi
  builder bud -q --layers=false --pull-never --isolation chroot --timestamp "$SOURCE_DATE_EPOCH" --platform "linux/$2" \
    --target "${name#cask-}" --build-arg PROGRAMS=prebuilt --build-arg TOOLS=unpacked --manifest "$1" -f "$file" "$WORK/$2/$name" >>"$WORK/images.log" 2>&1
}

# image IMAGE writes one archive for all architectures, its contents, and a line of the list.
image() {
  local name arch
  name=$(short_name "$1")
  for arch in "${ARCHS[@]}"; do
    program "$name" "$arch"
    contents "$name" "$arch"
    step "image $1 for $arch"
    build_image "$1" "$arch" || die "building $1 for $arch failed: $(tail -5 "$WORK/images.log")"
  done
  builder manifest push -q --all "$1" "oci:$WORK/oci/$name:$1"
  archive "$WORK/oci/$name" blobs index.json oci-layout >"$OUT/images/$name.tar"
  echo "$1@$(jq -r '.manifests[0].digest' "$WORK/oci/$name/index.json")" >>"$OUT/cask-images.txt"
}

# contents NAME ARCH writes the list of what is in an image.
contents() {
  local packages=/dev/null libraries=() debian=12
  case $1 in
  cask-csi | cask-ioc) packages=$WORK/$2/$1/tools/var/lib/dpkg/status.d ;;
  cask-nfs | cask-smb) packages=$WORK/$2/$1/tools/var/lib/dpkg/status.d debian=13 ;;
  cask-replica) packages=$(hack/sysroot.sh "$2")/var/lib/dpkg/status.d libraries=(pkg/store/dmu) ;;
  esac
  DEBIAN=$debian "$WORK/release" sbom "$1" "$2" "$(program_file "$1" "$2")" "$packages" "${libraries[@]}" >"$OUT/sbom/$1-$2.spdx.json"
}

# plugin SYSTEM ARCH writes the archive of kubectl-cask. On Linux it has what `cask local` starts.
plugin() {
  local directory=$WORK/plugin-$1-$2 files=(kubectl-cask LICENSE)
  step "kubectl plugin for $1 on $2"
  GOOS=$1 GOARCH=$2 hack/build.sh kubectl-cask "$directory/kubectl-cask" "$VERSION"
  cp LICENSE "$directory"
  if [ "$1" = linux ]; then
    program cask-target "$2"
    program cask-replica "$2"
    cp NOTICE "$WORK/$2"/cask-{target,replica}/bin/* "$directory"
    files+=(NOTICE cask-target cask-replica)
  fi
  archive "$directory" "${files[@]}" | gzip -n9 >"$OUT/kubectl-cask_${VERSION#v}_$1_$2.tar.gz"
}

main() {
  local arch image system
  mkdir -p build/release
  WORK=$(mktemp -d "$ROOT/build/release/work.XXXXXX") OUT=$WORK/out
  trap 'rm -rf "$WORK"' EXIT
  go build -o "$WORK/release" ./hack/release
  "$WORK/release" check "$VERSION" "$PREFIX"
  env ARCHS="${ARCHS[*]}" hack/setup.sh --release
  SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
  export SOURCE_DATE_EPOCH
  mkdir -p "$OUT"/{images,krew,sbom} "$WORK/oci"
  manifests
  for arch in "${ARCHS[@]}"; do
    for system in "${SYSTEMS[@]}"; do plugin "$system" "$arch"; done
  done
  for image in $(generate -images | grep "${IMAGES:-}"); do image "$image"; done
  "$WORK/release" krew "$VERSION" "$URL" "$OUT"/kubectl-cask_*.tar.gz >"$OUT/krew/cask.yaml"
  "$WORK/release" notes "$VERSION" CHANGELOG.md >"$OUT/release-notes.md"
  cp LICENSE NOTICE hack/release/{push,load}-images.sh "$OUT"
  (cd "$OUT" && find . -type f -printf '%P\n' | LC_ALL=C sort | xargs sha256sum >"$WORK/checksums.txt")
  mv "$WORK/checksums.txt" "$OUT"
  rm -rf "build/release/$VERSION"
  mv "$OUT" "build/release/$VERSION"
  step "the release is in build/release/$VERSION"
}

main
