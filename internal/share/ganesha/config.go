//go:build linux

package ganesha

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/cask-storage/cask/internal/share/gate"
	"github.com/cask-storage/cask/internal/share/layout"
)

// configuration departs from Ganesha's defaults for these reasons:
//
//	Unique_Server_Id      It is the write verifier. The default is the start time in seconds, which can repeat.
//	Interface_Name        Only the gate may connect. Without an IPv6 address, Ganesha ignores Bind_Addr.
//	RPC_Ioq_ThrdMax       Each call that waits for the disk keeps a thread and up to 1 MiB. Without a free one, no lease is renewed.
//	Lease, grace          Grace ends only on a tick of half the lease.
//	Blocking_Locks        Ganesha would reserve a free lock for a waiter, which Linux notices only at its next poll.
//	Scope, owner          A client reclaims only from what it takes for the same server.
//	Expiration, chunks    Samba changes the same files, and the kernel caches them anyway.
const configuration = `NFS_CORE_PARAM {
	Protocols = 4;
	Interface_Name = lo;
	NFS_Port = %[1]d;
	Enable_UDP = false;
	Enable_NLM = false;
	Enable_RQUOTA = false;
	Clustered = false;
	Unique_Server_Id = %[2]d;
	Allow_Set_Io_Flusher_Fail = true;
	RPC_Max_Connections = 2048;
	RPC_Ioq_ThrdMax = 256;
}
NFSv4 {
	Minor_Versions = 1, 2;
	Lease_Lifetime = 10;
	Grace_Period = %[8]d;
	Server_Scope = %[3]q;
	Server_Owner = %[3]q;
	Only_Numeric_Owners = true;
	Delegations = false;
	Blocking_Locks = false;
	RecoveryBackend = fs;
	RecoveryRoot = %[4]q;
}
DIRECTORY_SERVICES { Idmapping_Active = false; }
NFS_KRB5 { Active_krb5 = false; }
MDCACHE {
	Dir_Chunk = 0;
	Entries_HWMark = 20000;
}
LOG { Format {
	date_format = none; time_format = none; EPOCH = false; HOSTNAME = false; PROGNAME = false; PID = false;
	THREAD_NAME = false; FILE_NAME = false; LINE_NUM = false;
} }
EXPORT {
	Export_Id = 1;
	Path = %[5]q;
	Pseudo = /;
	Protocols = 4;
	Transports = TCP;
	SecType = sys;
	Access_Type = None;
	Attr_Expiration_Time = 0;
	Disable_ACL = true;
	MaxRead = 1048576;
	MaxWrite = 1048576;
	FSAL { Name = VFS; }
	CLIENT { Clients = %[6]s; Protocols = 4; Access_Type = RW; Squash = No_Root_Squash; }
	CLIENT { Clients = %[7]s; Protocols = 4; Access_Type = RW; Squash = Root_Squash; Anonymous_Uid = 65534; Anonymous_Gid = 65534; }
}
`

func (s *Server) configure(generation uint32, grace time.Duration) string {
	return fmt.Sprintf(configuration, s.Port, generation, s.Volume, s.stateDir(), filepath.Join(s.Dir, layout.DataDir), gate.NodeAddress, gate.PlainAddress,
		int(grace.Seconds()))
}

func (s *Server) stateDir() string { return filepath.Join(s.Dir, layout.StateDir) }
