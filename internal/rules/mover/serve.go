package mover

// CommandServe serves one backup to the target of the volume that is restored from it.
const CommandServe = "serve"

// PeersDir is below Root, and has the peer.KeyFile of CommandServe.
const PeersDir = "peers"

// ServedSeq is the Seq under which CommandServe serves its backup.
const ServedSeq = 1

// Serve is the task of CommandServe.
type Serve struct {
	Backup string `json:"backup"` // its ID, which is also the volume in a peer.Identity
	Size   int64  `json:"size"`   // a backup of another size is not served
	Listen string `json:"listen"` // address
}
