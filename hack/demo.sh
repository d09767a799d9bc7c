#!/bin/bash
# demo.sh up|cluster|down: one volume from nothing to a killed node, a backup and a restore; see the
# README. up begins with a volume on local processes; cluster leaves that part out.
# Uses the lab cluster, or with CLUSTER=existing the current context of
# kubectl. For a cluster of your own set
#   CASK_IMAGE_PREFIX   where its nodes find the images of `make images` (registry.example/)
#   DEMO_KILL_NODE      a command that cuts the power of the node given as its last argument
#   DEMO_START_NODE     a command that starts it again
# Without the latter two the target of the volume is killed instead of a node. Only the lab has the backup.
set -Eeuo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"
export CASK_CLOCK=$((EPOCHSECONDS - SECONDS))

LAB=hack/lab/lab
LAB_DIR=${CASK_LAB_DIR:-/var/tmp/cask-lab}
PREFIX=${CASK_IMAGE_PREFIX:-localhost/}
EXAMPLE=cask-example # namespace
STAGE="the beginning"
LOG_HINT="the output above"

# use_cluster points kubectl at the cluster of the demo.
use_cluster() {
  [ "${CLUSTER:-lab}" = existing ] && return
  export KUBECONFIG=$LAB_DIR/admin.kubeconfig PATH=$LAB_DIR/bin:$PATH
  DEMO_KILL_NODE="demo_lab node-kill"
  DEMO_START_NODE="demo_lab node-up"
}

# demo_lab COMMAND NODE-NAME calls the lab with the node's number.
demo_lab() { $LAB "$1" "${2#node}"; }

failed() {
  [ "$BASH_SUBSHELL" = 0 ] || return # told once, where it ends
  printf '\nThe demo stopped at: %s\nRead: %s\nStart again with make demo, or clean up with make demo-down.\n' "$STAGE" "$LOG_HINT" >&2
}

# stage HEADING [LOG] names what is being done and the log to read if it fails.
stage() {
  STAGE=$1 LOG_HINT=${2:-the output above}
  step "$1"
}

# await SECONDS COMMAND... waits for COMMAND, showing `describe` every 5 s. A COMMAND
# that itself waits for up to 5 s saves CPU time: each kubectl is a large process.
await() {
  local deadline=$((SECONDS + $1)) next=$((SECONDS + 5))
  shift
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || { note "not after all this time: $*" && return 1; }
    [ "$SECONDS" -lt "$next" ] || { next=$((SECONDS + 5)) && note "$(describe 2>&1)"; }
    sleep 0.5
  done
}

describe() {
  kubectl -n $EXAMPLE get pods --no-headers 2>/dev/null | awk '{ printf "%s %s %s; ", $1, $2, $3 }'
  kubectl get volumes -o jsonpath='{range .items[*]}volume {.metadata.name} is {.status.state}, {.status.inSync} in sync; {end}' 2>/dev/null
}

manifest() { sed "s|localhost/|$PREFIX|g" "$@"; }

# pool prints the StoragePool. The lab shares a disk that may have less than the usual reserve free.
pool() {
  local change='{"spec": {"reservePercent": 1}}'
  [ "${CLUSTER:-lab}" != existing ] || change='{}'
  kubectl patch --local -f deploy/examples/storagepool.yaml --type merge -p "$change" -o yaml
}

volume() { kubectl -n $EXAMPLE get pvc postgres -o jsonpath='{.spec.volumeName}'; }
database_node() { kubectl -n $EXAMPLE get pod postgres-0 -o jsonpath='{.spec.nodeName}'; }
client() { timeout 60 kubectl -n $EXAMPLE exec client -c ledger -- "$@"; }

commits() { client sh -c 'cat /work/acknowledged 2>/dev/null | wc -l'; }
database_ready() { kubectl -n $EXAMPLE wait pod/postgres-0 --for=condition=Ready --timeout=5s; }
pool_ready() { kubectl wait storagepool/default --for=condition=Ready --timeout=5s; }
client_ready() { kubectl -n $EXAMPLE wait pod/client --for=condition=Ready --timeout=5s; }
healthy() { kubectl wait "volume/$1" --for=jsonpath='{.status.state}'=Healthy --timeout=2s >/dev/null 2>&1; }

# client_until CONDITION waits in the client for up to 5 s.
client_until() { client timeout 5 sh -c "until $1; do sleep 0.2; done"; }
commits_reach() { client_until "[ \$(wc -l </work/acknowledged) -ge $1 ]"; }

# local_volume shows a volume before anything of the cluster is built.
local_volume() {
  [ "${CLUSTER:-lab}" = existing ] && return
  hack/setup.sh --announce
  export CASK_ANNOUNCED=yes
  stage "a volume on local processes first; the cluster comes after it"
  hack/demo/local.sh
}

build() {
  stage "1. building Cask and its images" "$CACHE/*.log"
  [ "${CLUSTER:-lab}" = existing ] && return
  hack/setup.sh
  make --no-print-directory build
  local archives
  archives=$(hack/images.sh)
  mapfile -t ARCHIVES <<<"$archives"
}

start_cluster() {
  [ "${CLUSTER:-lab}" = existing ] && return
  stage "2. a Kubernetes of three nodes on this machine" "$LAB_DIR/log and $LAB_DIR/nodes/*/log"
  $LAB sweep
  if [ -e "$LAB_DIR/owner" ]; then
    note "there is one already: using it"
    $LAB revive
    $LAB load "${ARCHIVES[@]}"
  else
    $LAB up "${CASK_LAB_NODES:-3}" "${ARCHIVES[@]}"
  fi
}

install_cask() {
  stage "3. kubectl apply -f deploy/cask-operator.yaml" "kubectl -n cask-system get events,pods; logs of deployment/cask-operator"
  manifest deploy/cask-operator.yaml | kubectl apply -f - >/dev/null
  if [ "${CLUSTER:-lab}" != existing ]; then # others may have it
    manifest deploy/cask-snapshot-controller.yaml | kubectl apply -f - >/dev/null
    await 30 kubectl apply -f deploy/examples/volumesnapshotclass.yaml -f deploy/examples/volumegroupsnapshotclass.yaml
    kubectl -n cask-system set env deployment/cask-csi-controller -c csi-snapshotter GROUP_SNAPSHOTS=true >/dev/null
  fi
  kubectl -n cask-system rollout status deployment/cask-operator --timeout 120s
  kubectl -n cask-system rollout status deployment/cask-csi-controller --timeout 120s
  stage "4. a StoragePool on a directory of every node" "kubectl describe storagepool default"
  pool | kubectl apply -f -
  await 90 pool_ready
  kubectl get storagepools
}

start_example() {
  stage "5. an application: PostgreSQL on a PVC of class cask" "kubectl -n $EXAMPLE describe pod,pvc; kubectl describe volumes"
  kubectl apply -f deploy/examples/storageclass.yaml
  manifest deploy/examples/postgres.yaml | kubectl apply -f -
  await 180 database_ready
}

start_load() {
  stage "6. load: pgbench, and one numbered row per transaction" "kubectl -n $EXAMPLE logs client -c pgbench (or -c ledger)"
  kubectl -n $EXAMPLE delete pod client --ignore-not-found --now >/dev/null
  kubectl -n $EXAMPLE create configmap client --from-file=hack/demo/client.sh --dry-run=client -o yaml | kubectl apply -f - >/dev/null
  manifest hack/demo/client.yaml | kubectl apply -f -
  await 120 client_ready
  await 60 commits_reach 200
  note "$(commits) numbered commits so far"
  echo "\$ kubectl get pods -A | grep pvc"
  kubectl get pods -A -o wide | grep pvc
}

# pause_after MILLISECONDS: how long the client waited between its last commit
# before that moment and its first one after it.
# shellcheck disable=SC2016 # a program of awk
pause_after() { client awk -v t="$1" '$2 > t { print $2 - last; exit } { last = $2 }' /work/acknowledged; }
back_after() { client_until "[ \$(tail -n 1 /work/acknowledged | cut -d' ' -f2) -gt $1 ]"; }

kill_node() {
  local node moment
  node=$(database_node)
  if [ -z "${DEMO_KILL_NODE:-}" ]; then
    kill_target
    return
  fi
  stage "7. power cut of $node, under the database" "kubectl describe volume $(volume); kubectl describe node $node"
  $DEMO_KILL_NODE "$node"
  moment=$(date +%s%3N)
  await 300 back_after "$moment"
  note "the database answers on $(database_node); its client waited $(pause_after "$moment" | awk '{ printf "%.1f s", $1 / 1000 }')"
  kubectl -n $EXAMPLE get pods -o wide
  kubectl get volumes
  stage "8. is every commit there?" "kubectl -n $EXAMPLE logs client -c ledger"
  client /client/client.sh check
  return_node "$node"
}

# kill_target is what can be done to a cluster whose nodes we cannot kill.
kill_target() {
  stage "7. killing the target of the volume (no DEMO_KILL_NODE given)" "kubectl describe volume $(volume)"
  kubectl -n cask-system delete pod -l "cask.storage/volume=$(volume),cask.storage/role=target" --force --grace-period 0
  await 120 commits_reach $(($(commits) + 100))
  stage "8. is every commit there?" "kubectl -n $EXAMPLE logs client -c ledger"
  client /client/client.sh check
}

return_node() {
  stage "9. $1 comes back, and its replica catches up" "kubectl describe volume $(volume)"
  local last='' name now deadline
  name=$(volume)
  $DEMO_START_NODE "$1"
  deadline=$((SECONDS + 300))
  until healthy "$name"; do
    now=$(kubectl get volume "$name" -o jsonpath='{range .status.replicas[*]}{.id} on {.node}: {.state}  {end}')
    [ "$now" = "$last" ] || note "$now"
    last=$now
    [ "$SECONDS" -lt "$deadline" ] || return 1
    sleep 0.3
  done
  kubectl get volumes
}

stop_load() {
  stage "10. the count at the end of the load" "kubectl -n $EXAMPLE logs client -c pgbench (or -c ledger)"
  client touch /work/stop
  await 60 client_until '[ -e /work/ledger-ended ] && [ -e /work/pgbench-ended ]'
  client /client/client.sh check
}

backup_ready() { kubectl -n $EXAMPLE wait volumesnapshot/backup --for=jsonpath='{.status.readyToUse}'=true --timeout=5s; }
restored_ready() { kubectl -n $EXAMPLE wait pod/restored --for=condition=Ready --timeout=5s; }

back_up() {
  stage "11. a backup, to an S3 server outside of the cluster" "kubectl describe backupstores,backups; $LAB_DIR/log/s3-server.log"
  local key=$LAB_DIR/s3/demo.key recipient
  $LAB s3 >/dev/null
  # shellcheck source=/dev/null
  . "$LAB_DIR/s3/settings"
  remove_backup # of a demo that stopped
  [ -e "$key" ] || age-keygen -o "$key" 2>/dev/null
  recipient=$(age-keygen -y "$key")
  kubectl -n cask-system create secret generic demo-credentials --from-env-file=<(grep ^AWS_ "$LAB_DIR/s3/settings")
  kubectl -n cask-system create secret generic demo-key --from-file=identity="$key"
  sed "s|ENDPOINT|$S3_ENDPOINT|; s|BUCKET|$S3_BUCKET|; s|PREFIX|demo|; s|RECIPIENT|$recipient|" hack/demo/backup.yaml | kubectl apply -f -
  await 240 backup_ready
  kubectl get backups
  note "the bucket has $(du -sh "$LAB_DIR/s3/buckets/$S3_BUCKET/demo" | cut -f1), compressed and encrypted"
}

restore() {
  stage "12. a second database from that backup: is every commit there?" "kubectl -n $EXAMPLE describe pod/restored pvc/restored; kubectl describe volumes"
  local address
  manifest hack/demo/restored.yaml | kubectl apply -f -
  await 240 restored_ready
  address=$(kubectl -n $EXAMPLE get pod restored -o jsonpath='{.status.podIP}')
  client env POSTGRES_HOST="$address" /client/client.sh check
  note "removing the second database and the store; the backup stays in $LAB_DIR/s3/buckets, and its key in $LAB_DIR/s3"
  remove_backup
}

# remove_backup deletes the store before the VolumeSnapshot, so that the bucket keeps the backup.
remove_backup() {
  local delete=(delete --ignore-not-found --timeout 180s)
  {
    kubectl -n $EXAMPLE "${delete[@]}" pod/restored pvc/restored
    kubectl "${delete[@]}" backupstore/demo volumesnapshotclass/demo
    kubectl -n $EXAMPLE "${delete[@]}" volumesnapshot/backup
    kubectl -n cask-system "${delete[@]}" secret/demo-credentials secret/demo-key
  } >/dev/null
}

finish() {
  cat <<END

Look around:
  export KUBECONFIG=${KUBECONFIG:-~/.kube/config} PATH=$ROOT/bin:${LAB_DIR}/bin:\$PATH
  kubectl get volumes,storagepools
  kubectl describe volume $(volume)
  kubectl get pods -A | grep pvc
  cask volumes
Stop it all with: make demo-down
END
}

up() {
  local_volume
  cluster
}

# bare leaves a cluster with Cask and a pool, and no application.
bare() {
  build
  use_cluster
  start_cluster
  install_cask
}

cluster() {
  bare
  start_example
  start_load
  kill_node
  stop_load
  if [ "${CLUSTER:-lab}" != existing ]; then
    back_up
    restore
  fi
  finish
}

down() {
  if [ "${CLUSTER:-lab}" != existing ]; then
    hack/demo/local.sh sweep
    $LAB down
    return
  fi
  kubectl delete namespace $EXAMPLE --ignore-not-found
  kubectl delete -f deploy/examples/storageclass.yaml -f deploy/examples/storagepool.yaml --ignore-not-found
  manifest deploy/cask-operator.yaml | kubectl delete --ignore-not-found -f -
}

case ${1:-} in
up | cluster | bare)
  trap failed ERR
  "$1"
  ;;
down) down ;;
*) die "usage: demo.sh up|cluster|bare|down" ;;
esac
