#!/bin/bash
# tool.sh golangci-lint|actionlint|shellcheck|kwok: prints the path of a tool in its pinned version,
# which it builds or downloads once. Needs no root. hack/tools/NAME/go.mod pins a Go program.
set -euo pipefail
. "$(dirname "$0")/lib.sh"

# build_tool NAME OUT
build_tool() {
  step "building $1"
  CGO_ENABLED=0 GOFLAGS='' GOGC=$COMPILER_GOGC go build -C "$ROOT/hack/tools/$1" -trimpath -buildvcs=false -ldflags '-s -w' -o "$2/" tool
}

case ${1:-} in
golangci-lint | actionlint | kwok)
  dir=$CACHE/$1/$(content_key "$ROOT/hack/tools/$1" -- "$(go env GOVERSION)")
  cached "$dir" build_tool "$1" >&2
  ;;
shellcheck) dir=$("$ROOT/hack/pinned-programs.sh" shellcheck) ;;
*) die "usage: tool.sh golangci-lint|actionlint|shellcheck|kwok" ;;
esac
echo "$dir/$1"
