#!/bin/bash
# build.sh: gets what the lab cluster runs, cached by content under
# ${CASK_CACHE:-~/.cache/cask}: Kubernetes, Kubernetes' own tests of storage
# drivers, the CSI sidecars, Helm, and the lab's own small programs.
#   build.sh kube|suite|sidecars|policies|helm|tools    prints the folder of the result
set -euo pipefail
. "$(dirname "$0")/../lib.sh"
LAB=$ROOT/hack/lab
export CGO_ENABLED=0 GOFLAGS=-buildvcs=false GOWORK=off GOGC=$COMPILER_GOGC
KUBE_TAGS=providerless,grpcnotrace # the same for kube and suite, so that they share compiled packages

go_version() { go env GOVERSION; }

# go_build MODULE-DIR OUT ARGUMENT... builds statically with visible progress.
go_build() {
  local dir=$1 out=$2
  shift 2
  cd "$dir"
  note "downloading modules of ${dir#"$ROOT"/}"
  go mod download
  nice -n 5 go build -v -trimpath -o "$out" "$@" 2>&1 | progress building "$(go list -deps "${@: -1}" | wc -l)"
}

build_kube() {
  mkdir -p "$1"
  download_kube "$1" || compile_kube "$1"
}

# download_kube DIR has Kubernetes and etcd from conda-forge, if this machine has a
# program for that.
download_kube() {
  local conda env=$1/env
  conda=$(command -v micromamba mamba conda | head -1)
  [ -n "$conda" ] || return
  step "downloading Kubernetes $KUBE_VERSION and etcd"
  "$conda" create -y -q --no-deps -p "$env" -c conda-forge etcd kubernetes-{server,node,client}="$KUBE_VERSION" &&
    mv "$env"/bin/{etcd,kube-{apiserver,controller-manager,scheduler,proxy},kubelet,kubectl} "$1/" &&
    rm -r "$env"
}

# kube_module sets MODULE to the module that builds KUBE_VERSION.
kube_module() {
  MODULE=$LAB/kube
  ! grep -q "k8s.io/kubernetes v$KUBE_VERSION$" "$MODULE/go.mod" || return 0
  MODULE=$CACHE/kube-module/$(versioned_key "$LAB/kube")
  cached "$MODULE" other_module
}

# other_module DIR copies the lab's module for another version. The go.mod of Kubernetes names
# its own parts by folder; here they need their published versions.
other_module() {
  cp -r "$LAB/kube" "$1"
  cd "$1"
  sed -i '/^require (/,/^)/d; /^replace (/,/^)/d' go.mod
  sed -n "s|^\t\(k8s.io/[^ ]*\) => ./staging.*|replace \1 => \1 v0.${KUBE_VERSION#1.}|p" \
    "$(go list -m -f '{{.GoMod}}' "k8s.io/kubernetes@v$KUBE_VERSION")" >>go.mod
  go mod edit -require "k8s.io/kubernetes@v$KUBE_VERSION"
  go mod tidy
}

compile_kube() {
  local prefix=k8s.io/component-base/version minor
  minor=$(cut -d. -f2 <<<"$KUBE_VERSION")
  kube_module
  step "building Kubernetes $KUBE_VERSION and etcd (about 15 CPU minutes, once; with micromamba they would be downloaded)"
  go_build "$MODULE" "$1/kube" -tags $KUBE_TAGS -ldflags "-s -w -X $prefix.gitVersion=v$KUBE_VERSION \
    -X $prefix.gitMajor=1 -X $prefix.gitMinor=$minor -X $prefix.gitTreeState=clean -X $prefix.buildDate=2026-01-01T00:00:00Z" .
  for program in etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy kubectl; do
    ln -s kube "$1/$program"
  done
}

# build_suite: the tests, the ginkgo program that runs them, and agnhost, which their pods run.
build_suite() {
  step "building Kubernetes' storage suite"
  kube_module
  mkdir -p "$1"
  go_build "$MODULE" "$1/" -tags $KUBE_TAGS -ldflags "-s -w" tool
  nice -n 5 go test -c -vet=off -trimpath -tags $KUBE_TAGS -ldflags "-s -w" -o "$1/storage.test" ./suite
}

build_sidecars() {
  step "building the CSI sidecars"
  mkdir -p "$1"
  local programs
  mapfile -t programs < <(grep -o 'github.com/kubernetes-csi/.*/cmd/.*' "$LAB/sidecars/go.mod")
  go_build "$LAB/sidecars" "$1/" -ldflags "-s -w" "${programs[@]}"
  mv "$1/snapshot-controller" "$1/csi-snapshot-controller" # like the names of the others
}

build_policies() {
  step "building what enforces network policies"
  mkdir -p "$1"
  go_build "$LAB/sidecars" "$1/network-policies" -ldflags "-s -w" sigs.k8s.io/kube-network-policies/cmd
}

build_helm() {
  step "building Helm"
  mkdir -p "$1"
  go_build "$LAB/helm" "$1/" -ldflags "-s -w" tool
}

build_tools() {
  mkdir -p "$1"
  cd "$ROOT" && go build -trimpath -ldflags "-s -w" -o "$1/" ./hack/lab/pause ./hack/lab/forward
}

compiled_key() { content_key "$@" -- "$(go_version)" "$(sha256sum <"$LAB/build.sh")"; }
versioned_key() { echo "$(compiled_key "$@")-$KUBE_VERSION"; }

main() {
  local key out
  case ${1:-} in
  kube) key=$(versioned_key "$LAB"/kube/{main.go,go.mod,go.sum}) ;;
  suite) key=$(versioned_key "$LAB/kube") ;;
  sidecars | helm) key=$(compiled_key "$LAB/$1") ;;
  policies) key=$(compiled_key "$LAB/sidecars") ;;
  tools) key=$(content_key "$LAB/pause" "$LAB/forward" -- "$(go_version)") ;;
  *) die "usage: build.sh kube|suite|sidecars|policies|helm|tools" ;;
  esac
  out=$CACHE/$1/$key
  cached "$out" "build_$1" >&2
  ln -sfn "$key" "$CACHE/$1/bin" # the newest, by a fixed name
  echo "$out"
}

main "$@"
