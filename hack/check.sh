#!/bin/bash
# check.sh: lint, and the quick unit tests. It needs no root, no cluster and no C compiler.
# Go does not repeat the tests of a package that has not changed.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
. "$ROOT/hack/stages.sh"
cd "$ROOT"

QUICK=(./api/... ./cmd/{csi,ioc,operator,target} ./hack/{apidoc,testsum} ./internal/lint ./internal/{rules,sys}/...
  ./internal/app/{plugin,csid,iocd,replicad}/... ./csi/{capability,controller,grpcserver,healthz,nodekeys,publishcontext,registration}
  ./controllers/{accounts,snapshot,storagepool} ./controllers/internal/{conditions,metrics,nodes,protection,repair,resources}
  ./pkg/{accept,block,history,local,pdu,quorum,replica,vhostuser,volume} ./pkg/block/{blocktest,buffer,gate}
  ./pkg/{internal,iscsi,nvme,replication,scsi}/...)

mapfile -t programs < <(download_programs)
require_programs go git "${programs[@]}"

OUT=$ROOT/build/check TESTSUM_FLAGS=(-any-skip)
begin_run
stage "lint" hack/lint.sh
stage "unit tests" tests_like_programs check -short "${QUICK[@]}"
end_run
