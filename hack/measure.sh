#!/bin/bash
# measure.sh TESTS FLAG...: runs tests of test/e2e that measure, on the demo's cluster.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"

export CASK_LAB_DIR=${CASK_LAB_DIR:-/var/tmp/cask-lab}
export KUBECONFIG=$CASK_LAB_DIR/admin.kubeconfig PATH=$PATH:$CASK_LAB_DIR/bin
[ -e "$KUBECONFIG" ] || die "there is no cluster in $CASK_LAB_DIR: run make demo first"
exec go test -tags e2e -count 1 -timeout 3h -v -run "^($1)\$" ./test/e2e "${@:2}"
