# Functions shared by the scripts under hack/. Sourced, never run; sourcing
# changes nothing but variables.
# shellcheck shell=bash disable=SC2034 # the variables are for those scripts

ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
CACHE=${CASK_CACHE:-${XDG_CACHE_HOME:-${HOME:-/root}/.cache}/cask}
KUBE_VERSION=${KUBE_VERSION:-1.34.3} # of the lab
ZFS_TAG=caskzfs # see with_zfs
COMPILER_GOGC=400 # the Go compiler takes a fifth less CPU time for some more memory

# A script that runs others exports CASK_CLOCK, the time when it began: the seconds
# that they print go on from there.
[ -z "${CASK_CLOCK:-}" ] || SECONDS=$((EPOCHSECONDS - CASK_CLOCK))

# step prints a heading with the seconds since the script began.
step() { printf '[%4ds] %s\n' "$SECONDS" "$*"; }

# note prints a line of detail under a step.
note() { printf '        %s\n' "$*"; }

# die names what failed and ends the script.
die() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}

# require_root NAME ends the script unless it runs as root.
require_root() { [ "$(id -u)" = 0 ] || die "$1 needs root (network namespaces, mounts): run it with sudo -E"; }

# content_key PATH... prints a short hash of the files' contents (folders are
# walked) and of the words given after "--".
content_key() {
  local paths=()
  while [ $# -gt 0 ] && [ "$1" != -- ]; do paths+=("$1") && shift; done
  {
    find "${paths[@]}" -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | cut -d' ' -f1
    printf '%s\n' "$@"
  } | sha256sum | cut -c1-16
}

# cached FILE COMMAND... makes FILE, which lies under $CACHE, by running
# COMMAND with a temporary path as its last argument, unless FILE exists.
# Two callers at once build it once.
cached() {
  local file=$1 tmp
  shift
  [ -e "$file" ] && return
  mkdir -p "$(dirname "$file")"
  (
    flock 9
    [ -e "$file" ] && exit
    rm -rf "$file".tmp.* # of a run that was killed
    tmp=$file.tmp.$BASHPID
    trap 'rm -rf "$tmp"' EXIT
    "$@" "$tmp" # not in a condition: there, set -e would not hold inside
    mv "$tmp" "$file"
  ) 9>"$file.lock"
}

# deb_download PACKAGE... fetches packages into this folder, installing nothing; what
# the list of packages no longer has right is looked up again. It prints to stderr.
deb_download() {
  local get=(apt-get -q download -o APT::Sandbox::User=root "$@")
  "${get[@]}" >&2 || { apt-get -q update >&2 && "${get[@]}" >&2; }
}

# has PROGRAM succeeds if it is in PATH.
has() { command -v "$1" >/dev/null; }

# missing_programs PROGRAM... prints those that are not in PATH.
missing_programs() {
  local program
  for program in "$@"; do has "$program" || echo "$program"; done
}

# require_programs PROGRAM... ends the script if some are missing, and names them all.
require_programs() {
  local missing
  mapfile -t missing < <(missing_programs "$@" | sort)
  [ ${#missing[@]} = 0 ] || die "these programs are missing: ${missing[*]}. Install them with this machine's package manager"
}

# has_apt succeeds on Debian and on distributions that are derived from it.
has_apt() { has apt-get && has dpkg-deb; }

# download_programs prints what hack/pinned.sh runs, apart from coreutils.
download_programs() {
  printf '%s\n' awk find flock tar xargs
  has_apt || printf '%s\n' ar curl xz
}

# os_release FIELD prints a field of /etc/os-release, such as ID.
os_release() { sed -n "s/^$1=//p" /etc/os-release 2>/dev/null | tr -d '"' || true; }

# host_arch prints this machine's architecture as Go and Debian call it: amd64 or arm64.
host_arch() { uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/'; }

# compiler ARCH prints the C compiler for that architecture, which uses Cask's sysroot.
compiler() {
  local sysroot
  sysroot=$("$ROOT/hack/sysroot.sh" "$1") && echo "$sysroot/cc"
}

# debian_source prints a file of apt sources for Debian 12, with this machine's mirrors.
# The images are made of Debian 12 on every machine.
debian_source() {
  local file own codename
  codename=$(os_release VERSION_CODENAME)
  for file in /etc/apt/sources.list.d/debian.sources /etc/apt/sources.list; do
    [ -e "$file" ] || continue
    [ "$codename" != bookworm ] || { echo "$file" && return; }
    own=$CACHE/apt/$(content_key "$file" -- "$codename").${file##*.}
    cached "$own" bookworm_source "$file" "$codename"
    echo "$own"
    return
  done
}

# bookworm_source FILE CODENAME OUT: Debian 12 has its keyring only under the name .gpg.
bookworm_source() { sed -E "s/ ($2|stable)\b/ bookworm/g; s/(debian-archive-keyring)\.pgp/\1.gpg/" "$1" >"$3"; }

# debian_mirror prints the address of Debian's archive: CASK_DEBIAN_MIRROR, or the one that apt
# uses, or Debian's own. Before the first apt-get update, only the suite identifies it.
debian_mirror() {
  local mirror=${CASK_DEBIAN_MIRROR:-} ask=(apt-get indextargets --format "\$(REPO_URI)")
  if [ -z "$mirror" ] && has_apt && [ "$(os_release ID)" = debian ]; then
    mirror=$("${ask[@]}" 'Label: Debian' | sed -n 1p)
    [ -n "$mirror" ] || mirror=$("${ask[@]}" --no-release-info "Release: $(os_release VERSION_CODENAME)" 'Component: main' | sed -n 1p)
  fi
  mirror=${mirror:-https://deb.debian.org/debian}
  echo "${mirror%/}"
}

# pins SET ARCH prints "SHA256 PATH" for each package of a set in hack/pins.txt.
pins() { awk -v set="$1" -v arch="$2" '$1 == set && $2 == arch { print $3, $4 }' "${CASK_PINS:-$ROOT/hack/pins.txt}"; }

# pinned_dir SET ARCH prints where hack/pinned.sh unpacks a set.
pinned_dir() { echo "$CACHE/pinned/$1-$2-$(content_key "$ROOT/hack/pinned.sh" -- "$(pins "$1" "$2")")"; }

# progress LABEL TOTAL counts the lines of its input, showing how far it is
# every ten seconds, and keeps what looks like an error for the end.
progress() {
  local label=$1 total=$2 count=0 next=$((SECONDS + 10)) line
  while IFS= read -r line; do
    case $line in *' '*) printf '%s\n' "$line" >&2 ;; esac
    count=$((count + 1))
    [ "$SECONDS" -lt "$next" ] && continue
    next=$((SECONDS + 10))
    note "$label: $count of about $total"
  done
}

# with_sysroot makes go compile C against Cask's sysroot. GOARCH chooses the architecture.
with_sysroot() { CC=$(compiler "${GOARCH:-$(host_arch)}") && export CC; }

# with_zfs makes go build the engine, and link the ZFS that hack/zfs.sh compiles. A command
# that has its own -tags must add $ZFS_TAG.
with_zfs() { link_zfs $ZFS_TAG; }

# with_zfs_assertions is the same with ZFS's debug checks.
with_zfs_assertions() { link_zfs $ZFS_TAG,zfsassertions --assertions; }

# link_zfs TAGS [OPTION]
link_zfs() {
  with_sysroot || return
  LIBRARY_PATH=$("$ROOT/hack/zfs.sh" "${@:2}" "${GOARCH:-$(host_arch)}") || return
  export LIBRARY_PATH GOFLAGS="${GOFLAGS:+$GOFLAGS }-tags=$1"
}

# with_pinned_tools puts Debian 12's zdb, libiscsi and cryptsetup first in PATH: the tests know their options and results.
with_pinned_tools() {
  local set programs
  for set in zdb libiscsi cryptsetup; do
    programs=$("$ROOT/hack/pinned-programs.sh" $set) || return
    PATH=$programs:$PATH
  done
}

# like_programs makes go compile with the flags of hack/build.sh, so that linters and tests
# reuse the libraries that were compiled for the programs.
like_programs() { export CGO_ENABLED=0 GOFLAGS=-trimpath; }

# with_engine prints the packages whose tests reach the engine: the ones that
# differ without its tag.
with_engine() {
  go list -tags $ZFS_TAG -test -f '{{.ForTest}} {{join .Deps " "}}' ./... |
    awk '$1 ~ /^github.com/ && / github.com\/cask-storage\/cask\/pkg\/store\/dmu( |$)/ { print $1 }' | sort -u
}

# low_descriptors COMMAND... runs it with standard ones only: mmdebstrap has dash
# write to its own by number, and dash knows none above 9.
low_descriptors() (
  for fd in /proc/"$BASHPID"/fd/*; do
    fd=${fd##*/}
    [ "$fd" -le 2 ] || eval "exec $fd>&-"
  done
  exec "$@"
)

# wait_for SECONDS WHAT COMMAND... runs COMMAND until it succeeds; on timeout
# it fails, naming WHAT.
wait_for() {
  local deadline=$((SECONDS + $1)) what=$2
  shift 2
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || {
      printf 'error: timed out waiting for %s\n' "$what" >&2
      return 1
    }
    sleep 0.2
  done
}
