#!/bin/bash
# bench.sh [compare|encryption|limits|idle]: what volumes cost on this machine (see hack/bench); results
# are in build. BENCH_TIME (3s) for each case, BENCH_ROUNDS (1), BENCH_ONLY (a
# regular expression of cases), BENCH_REPLICAS (1,3), BENCH_FRONTENDS (nvme/tcp,iscsi;
# compare: nvme/tcp). BENCH_LONGHORN names a folder with longhorn, lh-tgtd and lh-tgtadm.
# As root, and with Debian's postgresql, pgbench is run too (BENCH_DATABASE_TIME, 20s).
#   bench.sh compare   this tree compared with the commit BASE, taking turns, with benchstat
#   bench.sh encryption  encrypted extents compared with plain ones, likewise
#   bench.sh limits    rates under I/O limits, and the latency of a neighbour (10s for each case, 3 replicas)
#   bench.sh idle      CPU time and memory of BENCH_VOLUMES (3) attached volumes without requests (30s, 3 replicas)
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"

BENCHSTAT=golang.org/x/perf/cmd/benchstat@v0.0.0-20260908200009-22c9c6c9d4da
OUT=$ROOT/build

# programs DIR: compiles what a volume needs from the tree in DIR.
programs() { make -s -C "$1" build-replica build-target build-kubectl-cask; }

bench() {
  mkdir -p "$OUT"
  CGO_ENABLED=0 go build -o "$OUT/bench" ./hack/bench
  "$OUT/bench" -out "$OUT" -longhorn "${BENCH_LONGHORN:-}" -time "${BENCH_TIME:-3s}" -rounds "${BENCH_ROUNDS:-$1}" \
    -only "${BENCH_ONLY:-}" -replicas "${BENCH_REPLICAS:-1,3}" -frontends "${BENCH_FRONTENDS:-$2}" "${@:3}"
}

database() {
  if [ "$EUID" != 0 ] || ! id postgres >/dev/null 2>&1; then
    note "no database is measured: that needs root, and apt-get install postgresql"
    return
  fi
  bench 1 nvme/tcp -database -span 4096 -time "${BENCH_DATABASE_TIME:-20s}" -out "$OUT/database"
}

# compare builds BASE in a work tree of its own.
compare() {
  [ -n "${BASE:-}" ] || die "say what to compare with: make bench-compare BASE=main"
  local tree
  tree=$(mktemp -d)
  # shellcheck disable=SC2064 # the path is known now
  trap "git worktree remove --force '$tree'" EXIT
  git worktree add -q --detach --force "$tree" "$BASE"
  programs "$tree"
  programs .
  take_turns "$tree/bin" "$ROOT/bin"
}

# take_turns BASE HEAD compares the programs in two directories.
take_turns() {
  bench 4 nvme/tcp -bin "base=$1" -bin "head=$2"
  go run "$BENCHSTAT" "$OUT/bench-base.txt" "$OUT/bench-head.txt" | tee "$OUT/bench-compare.txt"
}

# compare_encryption gives the replicas of head a key.
compare_encryption() {
  local dir=$OUT/encrypting
  programs .
  mkdir -p "$dir"
  cp bin/cask bin/cask-target "$dir"
  head -c 32 /dev/urandom | base64 >"$dir/key"
  printf '#!/bin/bash\nexec %q --disk-keys %q "$@"\n' "$ROOT/bin/cask-replica" "$dir/key" >"$dir/cask-replica"
  chmod +x "$dir/cask-replica"
  take_turns "$ROOT/bin" "$dir"
}

case ${1:-} in
compare) compare ;;
encryption) compare_encryption ;;
limits)
  programs .
  BENCH_TIME=${BENCH_TIME:-10s} BENCH_REPLICAS=${BENCH_REPLICAS:-3} bench 1 nvme/tcp -limits
  ;;
idle)
  programs .
  BENCH_TIME=${BENCH_TIME:-30s} BENCH_REPLICAS=${BENCH_REPLICAS:-3} bench 1 nvme/tcp -idle-volumes "${BENCH_VOLUMES:-3}" -idle 45s -span 128
  ;;
"")
  programs .
  bench 1 nvme/tcp,iscsi -idle 40s
  database
  step "the tables are above; bench.json, bench.svg and ratios.svg are in build and in build/database"
  ;;
*) die "usage: bench.sh [compare|encryption|limits|idle]" ;;
esac
