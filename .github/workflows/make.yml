# Runs make as root on Debian 12, for the other workflows.
name: make
on:
  workflow_call:
    inputs:
      arguments:
        required: true
        type: string
permissions:
  contents: read
jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 120 # with empty caches, Kubernetes is compiled first
    container:
      image: golang:1.26-bookworm
      # The lab needs namespaces, cgroups, mounts and new loop devices. Its overlay
      # mounts cannot be on the container's own overlay, so it gets volumes.
      # In a private cgroup namespace, cgroup v2 refuses to enable controllers for the nodes.
      options: --privileged --init --cgroupns=host
      volumes:
      - /dev:/dev
      - /tmp
      - /var/tmp
    env:
      CASK_CACHE: /var/tmp/cask-cache
      ARGUMENTS: ${{ inputs.arguments }}
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # the upgrade tests build earlier releases
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - uses: actions/cache@v4
      with:
        path: |
          /var/tmp/cask-cache
          ~/.cache/go-build
          ~/.cache/golangci-lint
          /go/pkg/mod
        key: cask-${{ hashFiles('**/go.sum', 'hack/zfs.sh', 'pkg/store/dmu/zfs_config.h', 'hack/pins.txt', 'hack/lab/build.sh') }}
    - run: xargs make <<<"$ARGUMENTS"
      shell: bash
    - if: failure()
      uses: actions/upload-artifact@v4
      with:
        name: logs ${{ inputs.arguments }}
        path: |
          build/test
          build/attack
          build/model
          build/sim
          build/versions
