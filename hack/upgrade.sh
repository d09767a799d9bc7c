#!/bin/bash
# upgrade.sh: has the demo of an earlier release (FROM) run on a lab cluster, upgrades
# Cask under the load on its database, goes back, and looks at what the client saw of it.
# ROUNDS repeats the upgrade and the step back on the same cluster.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"

FROM=${FROM:-v0.1.0}
case $FROM in # a clone may have no tags
v0.1.0) FROM=05856d3 ;;
v0.2.0) FROM=0b05a40 ;;
esac
ROUNDS=${ROUNDS:-1}
export CASK_LAB_DIR=${CASK_LAB_DIR:-/var/tmp/cask-lab}
export KUBECONFIG=$CASK_LAB_DIR/admin.kubeconfig PATH=$PATH:$CASK_LAB_DIR/bin

# earlier_release leaves its demo running, with a load that has ended.
earlier_release() {
  local tree=$CASK_LAB_DIR-earlier status=0 runtime
  runtime=$(hack/lab/runtime.sh)
  git worktree add -q --force --detach "$tree" "$FROM"
  # Its lab gets today's Kubernetes, which v0.1.0 would compile for 15 minutes.
  sed -i "s|\"\$LAB/build.sh\" kube|\"$ROOT/hack/lab/build.sh\" kube|" "$tree/hack/lab/lab"
  # It also gets today's containerd and runc. Its setup would install them, which removes Docker CE.
  sed -i "s|ln -sfn \"\$kube\"/\*|& \"$runtime\"/*|" "$tree/hack/lab/lab"
  sed -i 's/^CLUSTER=(containerd runc /CLUSTER=(/' "$tree/hack/setup.sh"
  "$tree/hack/demo.sh" up || status=$?
  [ $status != 0 ] || cp "$tree/bin/cask-replica" build/earlier-replica
  git worktree remove --force "$tree"
  [ $status = 0 ] || die "the demo of $FROM failed"
}

# earlier_replicas has them open extents that today's replicas wrote. The tests need snapshots, which v0.1.0 lacks.
earlier_replicas() (
  [ "$FROM" != 05856d3 ] || exit 0
  with_zfs
  go test -vet=off -count 1 -v -run OlderRelease ./cmd/replica -older-replica "$ROOT/build/earlier-replica"
)

main() {
  require_root "make upgrade"
  [[ $ROUNDS =~ ^[1-9][0-9]*$ ]] || die "ROUNDS is '$ROUNDS': give a number, such as ROUNDS=5"
  rm -rf "$CASK_LAB_DIR-earlier" # of an interrupted run
  hack/demo.sh down
  hack/setup.sh
  make --no-print-directory build
  images=$(CASK_IMAGE_TAG=next hack/images.sh)
  mapfile -t archives <<<"$images"
  mkdir -p build
  earlier_release
  earlier_replicas
  hack/lab/lab load "${archives[@]}"
  git show "$FROM:deploy/cask-operator.yaml" >build/earlier.yaml
  go test -tags e2e,upgrade -count 1 -timeout $((20 + 20 * ROUNDS))m -v -run '^TestUpgrade$' ./test/e2e \
    -upgrade-to next -upgrade-from "$ROOT/build/earlier.yaml" -upgrade-rounds "$ROUNDS"
  hack/demo.sh down
}

main "$@"
