# Stages and groups of tests, shared by check.sh, test.sh and test-all.sh. Sourced after lib.sh.
# shellcheck shell=bash

OUT=$ROOT/build/test
TESTSUM_FLAGS=()

# These packages have much concurrency, and run only with the race detector.
RACES=(./pkg/{accept,attach,ioc,iscsi,nvme,replica,replication,scsi,target}/... ./pkg/block/origin ./pkg/store/dmu/internal/journal
  ./authority/kube ./controllers ./controllers/poolnode ./csi/{controller,grpcserver,nodekeys,registration,sanity}
  ./internal/app/{attachd,iocd,targetd}/... ./internal/pool/disks ./internal/snapshotio)
SIMULATOR=./pkg/volume/volumetest

begin_run() {
  export CASK_CLOCK=$((EPOCHSECONDS - SECONDS))
  mkdir -p "$OUT"
  : >"$OUT/totals"
  : >"$OUT/stages"
  go build -o "$OUT/testsum" ./hack/testsum
}

# begin_root_run NAME installs what is missing, and removes a lab that an earlier run left.
begin_root_run() {
  require_root "$1"
  export CI=true CASK_LAB_DIR=${CASK_LAB_DIR:-/var/tmp/cask-lab}
  hack/setup.sh
  with_pinned_tools
  begin_run
  hack/demo.sh down >"$OUT/down.log" 2>&1 || die "cannot remove the lab of an earlier run: read $OUT/down.log"
}

end_run() {
  echo
  cat "$OUT/stages"
  "$OUT/testsum" -total "$OUT/totals"
  ! grep -q FAILED "$OUT/stages" || die "failed stages: $(sed -n 's/.*FAILED *//p' "$OUT/stages" | paste -sd ';') (logs in $OUT)"
  step "all stages ok"
}

# stage NAME COMMAND...: a stage that fails does not stop the later ones. COMMAND runs in a
# condition, so set -e does not hold in it. STAGE_RESULT is ok or FAILED afterwards.
stage() {
  local name=$1 started=$SECONDS
  shift
  trap 'exit 130' INT # go test handles Ctrl-C itself, and bash would go on with the next stage
  step "=== $name"
  if "$@" </dev/null; then STAGE_RESULT=ok; else STAGE_RESULT=FAILED; fi
  printf '%5d s  %-6s  %s\n' $((SECONDS - started)) $STAGE_RESULT "$name" | tee -a "$OUT/stages"
}

# together COMMAND COMMAND runs two commands at once. In a pipeline, Ctrl-C reaches both.
together() { { "$1" >&3 | "$2"; } 3>&1; }

# tests LOG ARGUMENT... runs go test. The linters include go vet.
tests() {
  local log=$OUT/$1.json
  shift
  go test -json -vet=off "$@" 2>&1 | tee "$log" | "$OUT/testsum" "${TESTSUM_FLAGS[@]}" "$OUT/totals"
}

tests_with_zfs() (with_zfs && tests "$@")

tests_with_zfs_assertions() (with_zfs_assertions && tests "$@")

# tests_like_programs reuses the libraries that were compiled for the programs. Fewer garbage
# collections save CPU time in the compiler, the tests and their API servers.
tests_like_programs() (like_programs && GOGC=$COMPILER_GOGC tests "$@")

# Without the option in GORACE, each process with the detector sleeps for a second at its end.
tests_with_races() {
  GOGC=$COMPILER_GOGC GORACE=atexit_sleep_ms=0 tests_with_zfs_assertions race -race -count 1 -p 3 -timeout 30m -skip '^TestNoRace' "$@" "${RACES[@]}"
}

# tests_without_races runs the tests of RACES that count allocations or are too slow for the detector.
tests_without_races() {
  local packages
  mapfile -t packages < <(git grep -l --untracked '^func TestNoRace' -- '*_test.go' | xargs dirname | sort -u | sed 's|^|./|')
  tests_with_zfs_assertions norace -count 1 -timeout 30m -run '^TestNoRace' "$@" "${packages[@]}"
}

# tests_of_the_rest runs each package that does not link ZFS, except RACES and SIMULATOR.
tests_of_the_rest() {
  local packages
  mapfile -t packages < <(go list -tags "$ZFS_TAG" ./... | grep -vxFf <(go list "${RACES[@]}" $SIMULATOR && with_engine))
  tests_like_programs unit -count 1 -p 3 -timeout 30m "$@" "${packages[@]}"
}

list_engine_packages() { with_engine | grep -vxFf <(go list "${RACES[@]}"); }

# tests_of_the_engine runs the packages that link ZFS, with the ZFS that we ship.
tests_of_the_engine() {
  local packages
  mapfile -t packages < <(list_engine_packages)
  tests_with_zfs engine -count 1 -p 2 -timeout 40m "$@" "${packages[@]}"
}

# tests_with_assertions uses the ZFS that has debug checks. With -short, the package
# splits its tests between this run and tests_of_the_engine.
tests_with_assertions() { tests_with_zfs_assertions assertions -count 1 -timeout 40m "$@" ./pkg/store/dmu; }

tests_of_the_simulator() { tests_like_programs simulator -count 1 -timeout 30m "$@" $SIMULATOR; }

tests_of_mutants() { tests_like_programs mutants -tags mutants -run TestMutants -count 1 -timeout 30m "$@" $SIMULATOR; }

# prepare builds what the tests start.
prepare() {
  make --no-print-directory build && hack/zfs.sh --assertions >/dev/null && hack/lab/build.sh kube >/dev/null && hack/lab/build.sh helm >/dev/null &&
    hack/tool.sh versitygw >/dev/null
}

# on_cluster COMMAND... runs the demo on a new lab cluster, then COMMAND, and removes the cluster.
on_cluster() (
  export KUBECONFIG=$CASK_LAB_DIR/admin.kubeconfig PATH=$PATH:$CASK_LAB_DIR/bin
  stage "the demo on a cluster" hack/demo.sh cluster
  [ $STAGE_RESULT = FAILED ] || "$@" # without Cask, each test would wait for its timeout
  stage "nothing left behind" hack/demo.sh down
)

cluster_tests() { stage "cluster tests" tests_like_programs e2e -tags e2e -count 1 -timeout 40m "$@" ./test/e2e; }
