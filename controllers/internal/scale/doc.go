// Package scale measures the control plane with many volumes, and on full nodes. It has only tests.
//
// These parts are real: the API server with Cask's RBAC and admission policies, the scheduler,
// Kubernetes' controllers for Deployments and for garbage, the operator and the CSI controller. The
// last two are processes with the manifest's arguments, behind a proxy that counts their requests.
//
// Stand-ins play the provisioner, the attacher, the IO containers and the targets. They only write
// what these would report: no container starts, and targets have no watches. kwok plays the kubelets
// in `make scale`. Without the flag -kwok another stand-in does, which saves building kwok.
//
// TestGrowth has the steps of docs/scale.md. With -artifacts, it keeps the logs of the programs
// and a heap profile of the operator for each step.
//
// Concurrency: the stand-ins take turns on the test's goroutine. Each call of a sidecar has its own.
package scale
