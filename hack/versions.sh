#!/bin/bash
# versions.sh: the demo, and some tests of claims, on each Kubernetes version that Cask
# supports. Those that conda-forge lacks are compiled: see CONTRIBUTING.md.
#   VERSIONS="1.30.3 1.33.4"   other versions
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"

VERSIONS=${VERSIONS:-1.30.3 1.31.4 1.32.3 1.33.4 1.34.3 1.37.3}
TESTS='^(TestGrows|TestSnapshots|TestFileSystems)$'
export CASK_LAB_DIR=${CASK_LAB_DIR:-/var/tmp/cask-lab}
export KUBECONFIG=$CASK_LAB_DIR/admin.kubeconfig PATH=$PATH:$CASK_LAB_DIR/bin

# check runs everything on one version. Being in a condition, it has to care for its own
# errors.
check() {
  hack/demo.sh cluster && go test -tags e2e -count 1 -v -parallel 5 -timeout 20m -run "$TESTS" ./test/e2e
}

main() {
  local version log bad=()
  require_root "make versions"
  mkdir -p build/versions
  hack/demo.sh down # a lab that is left has its own version
  for version in $VERSIONS; do
    export KUBE_VERSION=$version
    log=build/versions/$version.log
    step "Kubernetes $version (log: $log)"
    if check >"$log" 2>&1; then
      grep -e '^ *--- ' "$log"
      step "Kubernetes $version: ok"
    else
      step "Kubernetes $version: FAILED: $(tail -1 "$log")"
      bad+=("$version")
    fi
    hack/demo.sh down >>"$log" 2>&1 || die "the cluster of $version is left behind: read $log"
  done
  [ ${#bad[@]} = 0 ] || die "failed: ${bad[*]}"
}

main
