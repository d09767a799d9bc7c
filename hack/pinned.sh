#!/bin/bash
# pinned.sh SET [ARCH]: unpacks a set of Debian's packages from hack/pins.txt into the cache,
# and prints the directory. Each package must have its pinned SHA-256. It installs nothing, and
# needs no root and no apt. var/lib/dpkg/status.d has the description of each package.
# A source package goes to usr/src/SET.
set -euo pipefail
shopt -s inherit_errexit
. "$(dirname "$0")/lib.sh"

ARCHIVE=https://archive.debian.org/debian # a release moves there at the end of its life
SNAPSHOT=https://snapshot.debian.org/archive/debian # mirrors drop a backport when there is a newer one

# get URL FILE: apt's downloader knows the proxies, logins and mirror lists that apt is set up with.
get() {
  if has_apt; then
    /usr/lib/apt/apt-helper -q -o APT::Sandbox::User=root -o Acquire::Retries=2 download-file "$1" "$2"
  else
    curl --fail --silent --show-error --location --retry 2 --connect-timeout 30 --speed-time 60 --output "$2" "$1"
  fi
}

# download SHA256 PATH FILE tries each of MIRRORS.
download() {
  local mirror errors=()
  for mirror in "${MIRRORS[@]}"; do
    rm -f "$3"
    errors+=("$(get "$mirror/$2" "$3" 2>&1 >/dev/null)") || continue
    [ "$(sha256sum <"$3")" != "$1  -" ] || return 0
    die "${2##*/} from the mirror does not have the SHA-256 in hack/pins.txt. Set CASK_DEBIAN_MIRROR to another mirror"
  done
  printf '%s\n' "${errors[@]}" >&2
  die "cannot download ${2##*/}. Set CASK_DEBIAN_MIRROR to a mirror that has it, or https_proxy to your proxy"
}

# member FILE data|control prints that part of a package as a tar.
member() {
  if ! has_apt; then
    ar p "$1" "$2.tar.xz" | xz -d
  elif [ "$2" = data ]; then
    dpkg-deb --fsys-tarfile "$1"
  else
    dpkg-deb --ctrl-tarfile "$1"
  fi
}

# unpack_package FILE OUT prints its description.
unpack_package() {
  member "$1" data | tar -x --no-same-owner -C "$2"
  member "$1" control | tar -xO ./control
}

# unpack_source FILE OUT NAME_VERSION prints a description. It leaves out the tests, which are most of ZFS.
unpack_source() {
  mkdir -p "$2/usr/src/$SET"
  tar -xzf "$1" --no-same-owner --strip-components 1 --exclude tests -C "$2/usr/src/$SET"
  printf 'Package: %s\nVersion: %s\nArchitecture: source\n' "${3%_*}" "${3#*_}"
}

# confine_links DIRECTORY makes absolute links relative, so that none leads to a file of this
# machine. It removes links to packages that are not in the set.
confine_links() {
  local link
  find "$1" -type l -lname '/*' | while read -r link; do
    ln -sfn "$(realpath -ms --relative-to "${link%/*}" "$1$(readlink "$link")")" "$link"
  done
  find "$1" -xtype l -delete
}

# unpack_set OUT
unpack_set() {
  local sum path name programs file=$1/package.deb
  mapfile -t programs < <(download_programs)
  require_programs "${programs[@]}"
  MIRRORS=("$(debian_mirror)")
  [ -n "${CASK_DEBIAN_MIRROR:-}" ] || MIRRORS+=("$ARCHIVE" "$SNAPSHOT/$(sed -n 's/^# Date: //p' "$ROOT/hack/pins.txt")")
  step "downloading the $SET packages of Debian for $ARCH into $CACHE/pinned"
  mkdir -p "$1/var/lib/dpkg/status.d"
  while read -r sum path; do
    download "$sum" "$path" "$file" </dev/null
    name=${path##*/}
    case $name in
    *.deb) unpack_package "$file" "$1" ;;
    *) unpack_source "$file" "$1" "${name%.orig.*}" ;;
    esac >"$1/var/lib/dpkg/status.d/${name%%_*}"
  done < <(pins "$SET" "$ARCH")
  rm "$file"
  confine_links "$1"
}

SET=${1:-} ARCH=${2:-$(host_arch)}
[ -n "$(pins "$SET" "$ARCH")" ] || die "hack/pins.txt has no set '$SET' for $ARCH; the architectures are amd64 and arm64"
out=$(pinned_dir "$SET" "$ARCH")
cached "$out" unpack_set >&2
echo "$out"
