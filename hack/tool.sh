#!/bin/bash
# tool.sh golangci-lint|actionlint|shellcheck|kwok|versitygw|weed: prints the path of a tool in its pinned
# version, which it builds or downloads once. Needs no root. hack/tools/NAME/go.mod pins a Go program.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

SEAWEEDFS_VERSION=4.18

# build_tool NAME OUT
build_tool() {
  step "building $1"
  CGO_ENABLED=0 GOFLAGS='' GOGC=$COMPILER_GOGC go build -C "$ROOT/hack/tools/$1" -trimpath -buildvcs=false -ldflags '-s -w' -o "$2/" tool
}

# download_weed OUT: weed is the program of SeaweedFS.
download_weed() {
  local conda
  conda=$(command -v micromamba mamba conda | head -1) || true
  [ -n "$conda" ] || die "SeaweedFS comes from conda-forge: install micromamba, mamba or conda. Tests with -short do not need it"
  step "downloading SeaweedFS $SEAWEEDFS_VERSION"
  "$conda" create -y -q --no-deps -p "$1/env" -c conda-forge seaweedfs=$SEAWEEDFS_VERSION
  mv "$1/env/bin/weed" "$1/"
  rm -r "$1/env"
}

case ${1:-} in
golangci-lint | actionlint | kwok | versitygw)
  dir=$CACHE/$1/$(content_key "$ROOT/hack/tools/$1" -- "$(go env GOVERSION)")
  cached "$dir" build_tool "$1" >&2
  ;;
weed)
  dir=$CACHE/seaweedfs/$SEAWEEDFS_VERSION
  cached "$dir" download_weed >&2
  ;;
shellcheck) dir=$("$ROOT/hack/pinned-programs.sh" shellcheck) ;;
*) die "usage: tool.sh golangci-lint|actionlint|shellcheck|kwok|versitygw|weed" ;;
esac
echo "$dir/$1"
