// Package share tests shares without Kubernetes: the real gate and NFS-Ganesha in a container on XFS,
// and the real node plugin and attach agent for each client. The same tests run on the kernel's NFS
// client in a VM (make vm-shares).
//
// A crash shuts XFS down without writing its log, as a loss of power does, and the file system comes
// back with another device number. What is kinder than a cluster: the disk is a loop device, and a
// dead server's connections are closed. The tests in test/e2e have neither.
package share
