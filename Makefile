# Cask. `make help` lists what can be made.
SHELL := /bin/bash
.DEFAULT_GOAL := help

VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)

# Every folder of cmd/ is a program; only the replica links ZFS, through cgo.
COMMANDS := $(notdir $(patsubst %/,%,$(dir $(wildcard cmd/*/main.go))))
program = $(if $(filter kubectl-cask,$(1)),cask,cask-$(1))

.PHONY: help
help: ## this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: setup
setup: ## install the required distribution packages (root)
	@hack/setup.sh

.PHONY: build
build: $(addprefix build-,$(COMMANDS)) ## compile every program into bin/

.PHONY: $(addprefix build-,$(COMMANDS))
$(addprefix build-,$(COMMANDS)): build-%:
	@hack/build.sh $* bin/$(call program,$*) "$(VERSION)"

.PHONY: generate
generate: ## regenerate code, CRDs, RBAC and manifests
	go generate ./...

.PHONY: lint
lint: ## golangci-lint, shellcheck and actionlint
	@hack/lint.sh

.PHONY: kube
kube: ## download or compile the lab's Kubernetes (cached; KUBE_VERSION=1.30.3)
	@hack/lab/build.sh kube

.PHONY: images
images: build ## build the container images into archives (cached)
	@hack/images.sh

.PHONY: release
release: ## build a directory to install Cask from, in build/release (root; VERSION=v0.1.0 PREFIX=registry.example/storage/)
	@hack/release.sh "$(VERSION)"

.PHONY: try-release
try-release: ## install that directory on a new lab cluster, and run the example on it (root; VERSION=v0.1.0)
	@hack/try-release.sh "build/release/$(VERSION)"

.PHONY: lab-up
lab-up: setup ## start a three-node Kubernetes on this machine
	@hack/lab/lab up $(NODES)

.PHONY: lab-down
lab-down: ## stop it and remove every trace
	@hack/lab/lab down

.PHONY: check
check: ## lint and the quick unit tests, without root
	@hack/check.sh

.PHONY: test
test: ## what every change must pass, from lint to a cluster (root)
	@hack/test.sh

.PHONY: test-all
test-all: ## the long tests and new seeds (root; PARTS="helm upgrade"; hack/test-all.sh --list has all parts)
	@hack/test-all.sh $(PARTS)

.PHONY: unit
unit: ## the parts of test-all that have the unit tests
	@hack/test-all.sh unit engine assertions replication

.PHONY: e2e
e2e: ## the parts of test-all that have the cluster tests
	@hack/test-all.sh cluster-disks cluster-faults cluster-shares cluster-rest helm

.PHONY: conformance
conformance: ## the parts of test-all that have Kubernetes' storage suite
	@hack/test-all.sh storage-1 storage-2

.PHONY: versions
versions: ## the demo, and tests of PVCs, on each Kubernetes version that Cask supports (root, micromamba; VERSIONS="1.30.3 1.33.4")
	@hack/versions.sh

.PHONY: debian-13
debian-13: setup ## the README's commands in a minimal Debian 13, and without apt (root; STEPS="demo-local check")
	@hack/debian-13.sh $(STEPS)

.PHONY: upgrade
upgrade: ## an earlier release upgraded under the load of a database, on a lab cluster (root; FROM=v0.1.0 ROUNDS=1)
	@hack/upgrade.sh

.PHONY: measure-failover
measure-failover: ## seconds from a lost node to the next commit, and pauses without kubelets, on the demo's cluster (FAILOVERS=6 SILENCE=10m)
	@hack/measure.sh 'TestFailoverTime|TestSilentKubelets' -failovers $(or $(FAILOVERS),6) -silence $(or $(SILENCE),10m)

.PHONY: measure-sites
measure-sites: ## PostgreSQL fails over to a second cluster and back, next to the demo's cluster (root; FAILOVERS=10)
	@hack/measure-sites.sh $(or $(FAILOVERS),10)

.PHONY: measure-snapshots
measure-snapshots: ## what snapshots cost, and PostgreSQL restored from 50 groups, on the demo's cluster (about 40 min)
	@hack/measure.sh 'TestSnapshotCost|TestGroups' -snapshots 100 -groups 50

.PHONY: measure-density
measure-density: ## what attached and sleeping volumes cost, and how long waking takes, on the demo's cluster (ATTACHED=30 SLEEPING=300)
	@hack/measure.sh 'TestDensity|TestBusyNode' -attached $(or $(ATTACHED),30) -sleeping $(or $(SLEEPING),300)

.PHONY: measure-shares
measure-shares: ## speed, memory and failover times of a share, on the demo's cluster (FAILOVERS=4)
	@hack/measure.sh 'TestShareCosts|TestShareNodeLost' -share-rounds 5 -failovers $(or $(FAILOVERS),4)

.PHONY: measure-disks
measure-disks: setup ## what each engine costs, and the stall when a back end is killed (root; CASK_SPDK_TGT=path of spdk_tgt)
	@. hack/lib.sh && with_zfs && DMU_TEST_COSTS=1 go test -p 1 -parallel 1 -count 1 -timeout 40m -v -run 'TestReal|TestCosts|TestBackEndKilled|TestVhostSpace' ./internal/pool/spdk ./pkg/store/dmu

.PHONY: measure-deduplication
measure-deduplication: setup ## space, CPU time and memory of one replica with and without deduplication (needs 11 GiB)
	@. hack/lib.sh && with_zfs && DMU_TEST_COSTS=1 go test -count 1 -timeout 40m -v -run TestDeduplicationCosts ./pkg/store/dmu

.PHONY: sim
sim: ## the replication core against its simulator (SEEDS=20000, or SEED=1 to repeat one run with its trace)
	@hack/sim.sh

.PHONY: model
model: ## the model of replication, exhaustively, and without each of its rules
	@hack/model.sh

.PHONY: attack
attack: build-target build-replica ## random faults against real processes (root; ROUNDS=100 SEED=1 FIRST=1 LEVEL=one|quorum|all|local|each MIN_VOTERS=1)
	@hack/attack.sh

.PHONY: datapath
datapath: ## a random test of target and replicas on real ZFS, with new seeds (DURATION=1h, or SEED=1 to repeat one run; ROUNDS=10 WITHOUT=clone,zdb EXTENTS=encrypted)
	@. hack/lib.sh && with_zfs && with_pinned_tools && go test -count 1 -timeout 0 -v ./test/datapath -duration $(or $(DURATION),1h) \
		$(if $(SEED),-seed $(SEED)) -rounds $(or $(ROUNDS),10) $(if $(WITHOUT),-without '$(WITHOUT)') $(if $(EXTENTS),-extents '$(EXTENTS)')

.PHONY: store-mix
store-mix: ## a random test of one ZFS store with kills and power loss, in all record sizes (DURATION=15m SEED=1)
	@. hack/lib.sh && with_zfs && go test -count 1 -timeout 0 -v -run '^TestMix$$' ./pkg/store/dmu -mix-duration $(or $(DURATION),15m) \
		$(if $(SEED),-mix-seed $(SEED))

.PHONY: chaos
chaos: kube ## a random test of operator and CSI controller against actions of users and tools, with new seeds (DURATION=1h, or SEED=1 to repeat one run)
	@go test -count 1 -timeout 0 -v ./controllers/internal/chaos -seed $(or $(SEED),0) -duration $(or $(DURATION),1h)

.PHONY: scale
scale: kube ## time, API requests and memory of operator and CSI controller with many volumes (VOLUMES="100 1000" NODES=50 REST=3m)
	@mkdir -p build/scale && kwok=$$(hack/tool.sh kwok) && CGO_ENABLED=0 GOFLAGS=-trimpath GOGC=400 go test -count 1 -timeout 0 -vet=off -v -artifacts -outputdir $(CURDIR)/build/scale \
		./controllers/internal/scale -run TestGrowth -kwok "$$kwok" -volumes "$(if $(VOLUMES),$(VOLUMES),100 1000)" -nodes $(or $(NODES),50) -rest $(or $(REST),3m)

.PHONY: measure-replication
measure-replication: build-target build-replica ## stalls, latencies with a slow replica, resync (root; about 20 min)
	@hack/attack.sh measure

.PHONY: bench
bench: ## what volumes cost here: CPU per operation, IOPS, latencies, pgbench (BENCH_TIME=3s; build/bench.json, .svg)
	@hack/bench.sh

.PHONY: bench-compare
bench-compare: ## this tree compared with another commit, by benchstat (BASE=rev BENCH_ROUNDS=4 BENCH_ONLY=regexp)
	@hack/bench.sh compare

.PHONY: bench-encryption
bench-encryption: ## encryption at rest compared with none, by benchstat (BENCH_ROUNDS=4 BENCH_ONLY=regexp)
	@hack/bench.sh encryption

.PHONY: bench-limits
bench-limits: ## rates under I/O limits, and the latency of a neighbour with and without them
	@hack/bench.sh limits

.PHONY: bench-idle
bench-idle: ## CPU time and memory of an attached volume without requests (BENCH_VOLUMES=3): three minutes
	@hack/bench.sh idle

.PHONY: bench-backup
bench-backup: ## bytes moved, speed and memory of backups and restores, compared with restic, at one size and ten times that (BENCH_MIB=1024)
	@. hack/lib.sh && require_programs restic taskset && like_programs && go test -count 1 -timeout 0 -v -run TestCosts ./test/backup -mib $(or $(BENCH_MIB),1024)

.PHONY: vm-nvme
vm-nvme: ## Debian's kernel against the NVMe/TCP target, in a VM: three to ten minutes
	@hack/setup.sh --vm
	go test -tags conformance -skip TestThroughput -count 1 -timeout 20m -v ./test/conformance/nvme

.PHONY: vm-attach
vm-attach: ## the attach agent on Linux 6.1 and 6.12, in VMs: up to ten minutes
	@hack/setup.sh --vm
	@. hack/lib.sh && like_programs && go test -tags conformance -run TestOnKernels -count 1 -timeout 40m -v ./internal/app/attachd

.PHONY: vm-shares
vm-shares: ## the tests of shares on the NFS clients of Linux 6.1 and 6.12, in VMs: about 45 minutes on a busy machine
	@hack/setup.sh --vm
	@. hack/lib.sh && like_programs && go test -tags conformance -count 1 -timeout 80m -v ./test/conformance/share

.PHONY: vm-migrate
vm-migrate: build-target build-replica build-kubectl-cask ## qemu migrates a guest that checks its writes between two attachments (root; MIGRATIONS=6)
	@hack/setup.sh --vm
	@. hack/lib.sh && like_programs && go test -tags conformance -count 1 -timeout 0 -v ./test/conformance/migrate -migrations $(or $(MIGRATIONS),6)

.PHONY: vm-iscsi
vm-iscsi: ## Debian's kernel and open-iscsi against the iSCSI target, in a VM: three to ten minutes
	@hack/setup.sh --vm
	go test -tags conformance -run TestKernel -count 1 -timeout 20m -v ./test/conformance/iscsi

.PHONY: vm-zfs
vm-zfs: ## the oldest and the newest stock ZFS import what replicas wrote, in a VM: 25 minutes at first, then five
	@hack/setup.sh --vm
	@. hack/lib.sh && with_zfs && go test -tags conformance,$$ZFS_TAG -run TestKernel -count 1 -timeout 40m -v ./test/conformance/zfs

.PHONY: vm-zvol
vm-zvol: ## replicas on the zvols of Debian's kernel, killed and without power, in a VM (CASK_ZVOL_ROUNDS=20): as vm-zfs at first, then up to 30 minutes
	@hack/setup.sh --vm
	@. hack/lib.sh && with_zfs && go test -tags conformance,$$ZFS_TAG -count 1 -timeout 80m -v ./test/conformance/zvol

.PHONY: vm-power
vm-power: ## a VM with a whole volume loses power under writes (POWER_CUTS=4): a few minutes for each cut
	@hack/setup.sh --vm
	go test -tags conformance -count 1 -timeout 0 -v ./test/conformance/power -cuts $(or $(POWER_CUTS),4)

.PHONY: bench-nvme
bench-nvme: ## the NVMe/TCP target compared with tgtd, in memory: two minutes
	@hack/setup.sh --vm
	go test -tags conformance -run TestThroughput -count 1 -timeout 20m -v ./test/conformance/nvme

.PHONY: fuzz
fuzz: ## every fuzz target for a while (FUZZ_TIME=30s FUZZ_WORKERS=1 FUZZ_ONLY=regexp of package/target)
	@hack/fuzz.sh

.PHONY: mutants
mutants: ## break the core's rules one by one: the simulator must notice (SEEDS=8000 each)
	@hack/mutants.sh

.PHONY: demo
demo: ## one volume from nothing to a killed node, on this machine (CLUSTER=existing: the current context)
	@hack/demo.sh up

.PHONY: demo-local
demo-local: ## its first part alone: a volume on local processes, of which some are killed (root)
	@hack/demo/local.sh

.PHONY: demo-down
demo-down: ## remove everything that the demo created
	@hack/demo.sh down

.PHONY: clean
clean: ## remove bin/ (caches stay in ~/.cache/cask)
	rm -rf bin
