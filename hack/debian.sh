#!/bin/bash
# debian.sh ARCH FOLDER PACKAGE...: unpacks packages of Debian for that architecture, and all
# that they depend on, into FOLDER. It runs nothing of them and installs nothing on this
# machine. FOLDER/var/lib/dpkg/status.d has the description of each package, where
# scanners look for it. PACKAGE- leaves out a package and what only that one needs.
# PACKAGE:/FILE takes only that file and the license, without what the package depends on.
# The packages are Debian 12's. With DEBIAN=13 they are Debian 13's, and PACKAGE/trixie-backports works.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

# foreign_apt COMMAND... runs apt-get for an architecture, as if nothing were installed.
foreign_apt() {
  apt-get -q -y -o APT::Architecture="$ARCH" -o APT::Architectures="$ARCH" -o APT::Sandbox::User=root \
    -o APT::Install-Recommends=false -o Dir::State::status="$WORK/status" -o Dir::State::lists="$WORK/lists" \
    -o Dir::Cache="$WORK/cache" -o Dir::Etc::sourcelist=- -o Dir::Etc::sourceparts="$WORK/sources" "$@" >>"$LOG" 2>&1 || die "apt-get $1 for $ARCH failed; read $LOG"
}

write_sources() {
  local bookworm own
  bookworm=$(debian_source)
  own=$WORK/sources/debian.${bookworm##*.}
  mkdir "$WORK/sources"
  cp "$bookworm" "$own"
  [ "${DEBIAN:-12}" = 13 ] || return 0
  sed -i -E 's/ bookworm-backports\b//; s/ bookworm\b/ trixie/g' "$own"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(debian_mirror) trixie-backports main" >"$WORK/sources/backports.list"
}

# leave_out PACKAGE... has apt believe that these are there.
leave_out() {
  [ $# = 0 ] || printf 'Package: %s\nStatus: install ok installed\nVersion: 999\nArchitecture: '"$ARCH"'\nMulti-Arch: allowed\nMaintainer: none\nDescription: left out\n\n' "$@"
}

# unpack PACKAGE-FILE [MEMBER...]: tar keeps the links from /bin and /lib to /usr.
unpack() {
  dpkg-deb --fsys-tarfile "$1" | tar -x --keep-directory-symlink -C "$OUT" "${@:2}"
  dpkg-deb -f "$1" >"$OUT/var/lib/dpkg/status.d/$(dpkg-deb -f "$1" Package)"
}

main() {
  local folder file name wanted=() unwanted=() parts=()
  ARCH=$1 OUT=$2
  for name in "${@:3}"; do
    case $name in
    *-) unwanted+=("${name%-}") ;;
    *:*) parts+=("$name") ;;
    *) wanted+=("$name") ;;
    esac
  done
  LOG=${TMPDIR:-/tmp}/cask-debian.log
  WORK=$(mktemp -d)
  trap 'rm -rf "$WORK"' EXIT
  mkdir -p "$WORK"/{lists,cache/archives}/partial "$OUT"/var/lib/dpkg/status.d
  leave_out "${unwanted[@]}" >"$WORK/status"
  for folder in bin sbin lib; do
    mkdir -p "$OUT/usr/$folder"
    ln -s "usr/$folder" "$OUT/$folder"
  done
  : >"$LOG"
  write_sources
  [ "$ARCH" != amd64 ] || [ "${DEBIAN:-12}" = 12 ] || { mkdir "$OUT/usr/lib64" && ln -s usr/lib64 "$OUT/lib64"; }
  foreign_apt update
  foreign_apt --download-only install "${wanted[@]}"
  for file in "$WORK"/cache/archives/*.deb; do unpack "$file"; done
  for name in "${parts[@]}"; do
    file=${name#*:} name=${name%:*}
    (cd "$WORK" && foreign_apt download "$name")
    unpack "$WORK/$name"_*.deb ".$file" "./usr/share/doc/$name/copyright"
  done
}

main "$@"
