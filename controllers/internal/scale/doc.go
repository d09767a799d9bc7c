// Package scale measures the control plane with many volumes, and on full nodes. It has only tests.
//
// These parts are real: the API server with Cask's RBAC and admission policies, the scheduler,
// Kubernetes' controllers for Deployments, the operator and the CSI controller.
//
// Stand-ins play the provisioner, the kubelets, the IO containers and the targets. They only write
// what these would report: no container starts, and targets have no watches.
//
// TestGrowth creates a tenth of the volumes, then the rest, and then another tenth. The last ones
// must not cost more than the first. For 100 and 1,000 volumes, run
// `make scale`.
//
// Concurrency: the stand-ins take turns on the test's goroutine. Each call of the provisioner has
// its own.
package scale
