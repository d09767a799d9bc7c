// Package probe finds the facts about a node that kubectl cask preflight needs.
//
// It runs in a privileged pod with the node's PID namespace, and reads the node's files through
// /proc/1/root. A hostPath of / would copy the node's mounts, and keep the devices of volumes busy.
// It writes nothing. Opening a device can load its module, as attaching a volume would.
package probe
