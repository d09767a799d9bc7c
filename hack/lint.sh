#!/bin/bash
# lint.sh: runs the pinned linters on all Go code, shell scripts and workflows. It needs no root.
# The style rules of the repository are tests, in internal/lint.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
cd "$ROOT"

TEST_TAGS=e2e,helm,upgrade,vm,conformance

golangci=$(hack/tool.sh golangci-lint)
shellcheck=$(hack/tool.sh shellcheck)
actionlint=$(hack/tool.sh actionlint)

# lint_go TAGS PACKAGE...
lint_go() { "$golangci" run --build-tags "$1" "${@:2}"; }

# packages_with PATTERN prints the packages that have a file with such a build constraint.
packages_with() { git grep -lE --untracked "^//go:build .*$1" -- '*.go' | xargs dirname | sort -u | sed 's|^|./|'; }

list_scripts() {
  git ls-files -co --exclude-standard '*.sh'
  git grep -lE --untracked '^#!/bin/(bash|sh|busybox sh)$' -- ':(exclude,glob)**/*.*'
}

# Build tags exclude each other, so each side of a tag needs a run. The tag race is left out:
# it would compile every library again.
lint_without_cgo() (
  like_programs
  status=0
  mapfile -t all < <(go list -tags "$TEST_TAGS" -f '{{.Dir}}' ./... | grep -v '/pkg/store/dmu$')
  lint_go "$TEST_TAGS" "${all[@]}" || status=1
  # These builds leave out code, so what only that code uses would count as unused.
  mapfile -t tagged < <(packages_with '(mutants|without_kubernetes|!caskzfs)')
  lint_go mutants,without_kubernetes --disable unused,unparam "${tagged[@]}" && exit $status
)

lint_with_cgo() {
  local tagged
  with_sysroot || return
  mapfile -t tagged < <(packages_with '(^|[^!])caskzfs')
  lint_go "conformance,$ZFS_TAG" "${tagged[@]}" && lint_go "conformance,$ZFS_TAG,zfsassertions" ./pkg/store/dmu
}

failed=()
step "shellcheck"
list_scripts | sort -u | xargs "$shellcheck" || failed+=(shellcheck)
step "actionlint"
"$actionlint" -shellcheck "$shellcheck" -pyflakes '' || failed+=(actionlint)
step "golangci-lint"
lint_without_cgo || failed+=(golangci-lint)
if has gcc; then
  step "golangci-lint, with cgo"
  lint_with_cgo || failed+=("golangci-lint with cgo")
elif [ -z "${CI:-}" ]; then
  note "the engine is not linted: gcc is missing"
else
  die "gcc is missing: run sudo -E make setup"
fi
[ ${#failed[@]} = 0 ] || die "lint failed: ${failed[*]}"
