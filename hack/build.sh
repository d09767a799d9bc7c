#!/bin/bash
# build.sh COMMAND OUT VERSION: compiles cmd/COMMAND, reproducibly. All but the
# replica are without cgo. GOOS and GOARCH choose another system.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"
command=$1 out=$2 version=$3

flags=(-trimpath -buildvcs=false)
link="-s -w -X github.com/cask-storage/cask/internal/sys/version.linked=$version"
if [ "$command" = replica ]; then
  export CGO_ENABLED=1
  with_zfs
  flags+=(-tags "netgo,osusergo,$ZFS_TAG")
  # A cross compiler ignores LIBRARY_PATH. Without IDs the folders are not in the result.
  link+=" -linkmode external -buildid= -B none '-extldflags=-static -L$LIBRARY_PATH'"
else
  export CGO_ENABLED=0
fi
GOGC=$COMPILER_GOGC go build "${flags[@]}" -ldflags "$link" -o "$out" "./cmd/$command"
