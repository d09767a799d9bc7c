// Package migrate has QEMU live-migrate a guest between two attachments of one volume, as KubeVirt
// does. The guest verifies what it writes. The build tag is conformance.
package migrate
