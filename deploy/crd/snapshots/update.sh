#!/bin/bash
# update.sh copies the CRDs of VolumeSnapshots and their groups from the module of their controller,
# in the version that hack/lab/sidecars has. They are licensed under Apache-2.0.
set -euo pipefail
cd "$(dirname "$0")"
MODULE=github.com/kubernetes-csi/external-snapshotter/client/v8
cd ../../../hack/lab/sidecars
export GOWORK=off
version=$(go list -m -f '{{.Version}}' "$MODULE")
dir=$(go mod download -json "$MODULE@$version" | sed -n 's/^\t"Dir": "\(.*\)",$/\1/p')
cd - >/dev/null
install -m 644 "$dir"/config/crd/*snapshot.storage.k8s.io_*.yaml .
