#!/bin/bash
# measure-sites.sh FAILOVERS: starts a second lab of one node next to the demo's cluster, and has
# PostgreSQL fail over to it and back. The second lab borrows the S3 server of the first, and goes at the end.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"

FIRST=${CASK_LAB_DIR:-/var/tmp/cask-lab}
SECOND=$FIRST-second

second() { CASK_LAB_DIR=$SECOND CASK_LAB_PORT=$((${CASK_LAB_PORT:-16443} + 100)) CASK_LAB_NODES=1 "$@"; }

main() {
  require_root "make measure-sites"
  [[ ${1:-} =~ ^[1-9][0-9]*$ ]] || die "FAILOVERS is '${1:-}': give a number, such as FAILOVERS=10"
  [ -e "$FIRST/admin.kubeconfig" ] || die "there is no cluster in $FIRST: run make demo first"
  trap 'second hack/lab/lab down' EXIT
  second hack/demo.sh bare
  hack/lab/lab s3 >/dev/null
  second hack/lab/lab s3 "$FIRST" >/dev/null
  hack/measure.sh TestReplicatedDatabase -site-failovers "$1" -second-site "$SECOND/admin.kubeconfig"
}

main "$@"
