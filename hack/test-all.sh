#!/bin/bash
# test-all.sh [PART...]: what make test leaves out, in parts that can run alone. Without an
# argument it runs all of them. Logs are in build/test.
#   test-all.sh --list    prints the parts
set -euo pipefail
. "$(dirname "$0")/lib.sh"
. "$ROOT/hack/stages.sh"
cd "$ROOT"

PARTS='unit           all packages but the engine, with the long tests and new seeds
engine         the packages that link ZFS, likewise
assertions     the engine with the debug checks of ZFS, likewise
replication    the simulator with new seeds, the mutants, the whole model
random         the random tests on real ZFS, real processes and a real API server
scale          the control plane with 100 and 1,000 volumes, against stand-ins for 50 nodes
fuzz           each fuzz target for 30 seconds
cluster-disks  long cluster tests: disks and drains
cluster-faults long cluster tests: lost nodes, partitions, replacements
cluster-shares long cluster tests: ReadWriteMany
cluster-rest   all other cluster tests
storage-1      the first half of the tests of storage drivers that Kubernetes has
storage-2      the other half
helm           installation, upgrade and removal of the chart
release        a release, built and installed
upgrade        from v0.1.0 and v0.2.0 and back, under a database
debian-13      the commands of the README in a minimal Debian 13, and without apt
kube-oldest    the oldest supported Kubernetes
kube-newest    the newest supported Kubernetes
node-6.1       volumes on a node that is a VM, with systemd, udev and Linux 6.1
faults-6.1     that node is fenced, shut down, and loses power
node-newest    node-6.1 with the newest kernel of Debian
faults-newest  faults-6.1, likewise
node-zfs       a pool with the engine ZFS, on such a node that has ZFS
vm-targets     Linux in a VM as a host of the NVMe/TCP and iSCSI targets
vm-attach      the attach agent on two versions of Linux in a VM
vm-shares      shares on the NFS clients of two versions of Linux in a VM
vm-migrate     live migrations of a VM between two attachments
vm-zfs         kernel ZFS in a VM reads what replicas wrote
vm-zvol        replicas on kernel ZFS in a VM
vm-power       20 power cuts of a VM that has a whole volume'

DISK_TESTS='Disks|VhostUser|VolumeOnDisks|Drain'
FAULT_TESTS='Storm|Partition|Node|AllGoesOn|Zones|Replaced|ReplicasOnline|LevelsOnline|OldBackup|Garbage'
SHARE_TESTS='Share|Writer'
VM_FAULT_TESTS='Fenced|Shutdown|PowerCut'
STORAGE_1='multiVolume|snapshottable|Ephemeral-volume'

list_names() { cut -d' ' -f1 <<<"$PARTS"; }

# make_without_skips runs targets that print go test's own output, which testsum does not read.
make_without_skips() { make --no-print-directory "$@" 2>&1 | tee "$OUT/make.log" && ! grep -e '--- SKIP' "$OUT/make.log"; }

make_stage() { stage "make $*" make_without_skips "$@"; }

# storage_suite NAME FLAG...
storage_suite() {
  local programs image
  programs=$(hack/lab/build.sh suite) && image=$(hack/images.sh suite) && hack/lab/lab load "$image" || return
  tests storage -tags conformance -count 1 -timeout 60m -run TestAll ./test/conformance/kubernetes -programs "$programs" -logs "$OUT/$1" "${@:2}"
}

helm_tests() { tests helm -tags e2e,helm -count 1 -timeout 20m -run '^TestHelm$' ./test/e2e -helm "$(hack/lab/build.sh helm)/helm"; }

add_vm() { hack/setup.sh --vm && hack/lab/lab add-vm "$1"; }

# vm_tests KERNEL FLAG...
vm_tests() {
  stage "a node with the $1 kernel" add_vm "$1"
  [ $STAGE_RESULT = FAILED ] || stage "tests on that node" tests_like_programs vm -tags e2e,vm -count 1 -timeout 3h ./test/e2e "${@:2}"
}

# on_vm gives a silent node as much time as Kubernetes does by default.
on_vm() { CASK_LAB_GRACE=50s on_cluster vm_tests "$@"; }

run_part() {
  case $1 in
  unit)
    stage "unit tests" tests_of_the_rest
    stage "simulator" tests_of_the_simulator
    stage "with the race detector" tests_with_races
    stage "without the race detector" tests_without_races
    ;;
  engine) stage "engine" tests_of_the_engine ;;
  assertions) stage "engine with ZFS's assertions" tests_with_assertions ;;
  replication)
    make_stage sim FIRST=0 SEEDS=8000
    stage "mutants" tests_of_mutants
    make_stage model
    ;;
  random)
    make_stage datapath DURATION=8m
    make_stage store-mix DURATION=5m
    make_stage chaos DURATION=8m
    make_stage attack ROUNDS=30
    ;;
  scale) make_stage scale ;;
  fuzz) make_stage fuzz ;;
  cluster-disks) on_cluster cluster_tests -parallel 3 -run "^Test($DISK_TESTS)" ;;
  cluster-faults) on_cluster cluster_tests -parallel 3 -run "^Test($FAULT_TESTS)" ;;
  cluster-shares) on_cluster cluster_tests -parallel 3 -run "^Test($SHARE_TESTS)" ;;
  cluster-rest) on_cluster cluster_tests -parallel 3 -skip "^Test($DISK_TESTS|$FAULT_TESTS|$SHARE_TESTS)" ;;
  storage-1) on_cluster stage "Kubernetes' storage suite, first half" storage_suite "$1" -focus "$STORAGE_1" ;;
  storage-2) on_cluster stage "Kubernetes' storage suite, second half" storage_suite "$1" -without "$STORAGE_1" ;;
  helm) on_cluster stage "the Helm chart" helm_tests ;;
  release) make_stage release try-release VERSION=v0.0.0-test ARCHS="$(host_arch)" SYSTEMS=linux ;;
  upgrade)
    make_stage upgrade FROM=v0.1.0
    make_stage upgrade FROM=v0.2.0
    ;;
  debian-13) stage "Debian 13" hack/debian-13.sh ;;
  kube-oldest) make_stage versions VERSIONS=1.30.3 ;;
  kube-newest) make_stage versions VERSIONS=1.37.3 ;;
  node-zfs) on_vm zfs -run "^TestZFS" ;;
  node-*) on_vm "${1#node-}" -run "^TestVM" -skip "^TestVM($VM_FAULT_TESTS)" ;;
  faults-*) on_vm "${1#faults-}" -run "^TestVM($VM_FAULT_TESTS)" ;;
  vm-targets)
    make_stage vm-nvme
    make_stage vm-iscsi
    ;;
  vm-power) make_stage vm-power POWER_CUTS=20 ;;
  vm-attach | vm-shares | vm-migrate | vm-zfs | vm-zvol) make_stage "$1" ;;
  esac
}

if [ "${1:-}" = --list ]; then
  echo "$PARTS"
  exit
fi
read -ra parts <<<"$(tr 'A-Z,' 'a-z ' <<<"${*:-$(list_names | xargs)}")"
for part in "${parts[@]}"; do
  grep -qxF -- "$part" <(list_names) || die "make test-all has no part $part; there are: $(list_names | xargs)"
done
begin_root_run "make test-all"
stage "programs" prepare
for part in "${parts[@]}"; do
  step "part $part"
  run_part "$part"
done
end_run
