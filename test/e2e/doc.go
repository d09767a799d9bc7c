// Package e2e tests Cask on the lab cluster that the demo leaves running. Wrong input must be
// refused with a message that says what to do, and no failure may lose data.
//
// The build tag is e2e. TestHelm and TestUpgrade need a cluster of their own, and also the
// tag helm or upgrade. The tests TestVM… need the tag vm, and a node from hack/lab/lab add-vm.
// With -short, the long tests are skipped and the seeds are fixed.
//
// A test that disturbs nodes, or uses the example database, runs alone. All others call
// t.Parallel and keep to their own namespace. No test waits for its namespace to go:
// TestMain does that once, and fails the run if objects or extents remain.
//
// Tests read and wait through one API client with watches. They run kubectl for exec, and
// for the commands that users type.
package e2e
