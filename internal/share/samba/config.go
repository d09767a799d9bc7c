package samba

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// configuration takes the state directory, the password file, the port and the data directory.
// Samba's own users have a '~' in their names, which no account can have.
const configuration = `[global]
server role = standalone server
netbios name = CASK
server string = Cask
smb ports = %[3]d
disable netbios = yes
server multi channel support = no
max smbd processes = 256

server min protocol = SMB3_00
server smb encrypt = required
server signing = mandatory
ntlm auth = ntlmv2-only
passdb backend = smbpasswd:%[2]s
map to guest = never
guest account = cask~guest
restrict anonymous = 2

# No RPC servers: they would leave the process group, and a share needs none.
rpc start on demand helpers = no
load printers = no
disable spoolss = yes
printing = bsd
printcap name = /dev/null
usershare max shares = 0
host msdfs = no

lock directory = %[1]s
state directory = %[1]s
cache directory = %[1]s
pid directory = %[1]s
private dir = %[1]s/private
ncalrpc dir = %[1]s/ncalrpc
log file = %[1]s/log
enable core files = no

# Samba cannot recall a client's cache when NFS uses the file.
smb2 leases = no
oplocks = no
level2 oplocks = no
durable handles = no
posix locking = yes
strict locking = yes
strict sync = yes

[data]
path = %[4]s
read only = no
guest ok = no
force user = cask~owner
force group = cask~owner
wide links = no
# Without the owner's execute bit, Samba refuses to open a file with all rights.
create mask = 0764
directory mask = 0775
`

// accountID is the user and group of all accounts until they connect to the share.
const accountID = 65533

type owner struct{ uid, gid uint64 }

func parseOwner(text string) (owner, error) {
	user, group, _ := strings.Cut(text, ":")
	uid, errUser := strconv.ParseUint(user, 10, 32)
	gid, errGroup := strconv.ParseUint(group, 10, 32)
	if errUser != nil || errGroup != nil || max(uid, gid) == math.MaxUint32 {
		return owner{}, fmt.Errorf("the owner %.40q is not UID:GID; give two numbers below 4294967295, such as 1000:1000", text)
	}
	return owner{uid, gid}, nil
}

func (s *server) path(name string) string { return filepath.Join(s.RunDir, name) }

// writeAccounts replaces the files that smbd reads at each login.
func (s *server) writeAccounts(all accounts) error {
	var users, groups, hashes strings.Builder
	add := func(name string, uid, gid uint64) {
		fmt.Fprintf(&users, "%s:x:%d:%d::/:/bin/false\n", name, uid, gid)
	}
	for _, own := range []struct {
		name string
		owner
	}{{"cask~root", owner{}}, {"cask~owner", s.owner}, {"cask~guest", owner{65534, 65534}}} {
		add(own.name, own.uid, own.gid)
		fmt.Fprintf(&groups, "%s:x:%d:\n", own.name, own.gid)
	}
	fmt.Fprintf(&groups, "cask~accounts:x:%d:\n", accountID)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		add(name, accountID, accountID)
		fmt.Fprintf(&hashes, "%s:%d:%s:%s:[UX         ]:LCT-00000001:\n", name, accountID, strings.Repeat("X", 32), all[name])
	}
	return errors.Join(replaceFile(s.path("passwd"), users.String(), 0o644), replaceFile(s.path("group"), groups.String(), 0o644),
		replaceFile(s.path("smbpasswd"), hashes.String(), 0o600))
}

// resetState removes the sessions and locks of an earlier smbd, and writes the configuration.
func (s *server) resetState() error {
	state := s.path("samba")
	if err := os.RemoveAll(state); err != nil {
		return err
	}
	return errors.Join(os.Mkdir(state, 0o755), os.Mkdir(filepath.Join(state, "private"), 0o700),
		replaceFile(s.path("smb.conf"), fmt.Sprintf(configuration, state, s.path("smbpasswd"), s.Port, s.Data), 0o644))
}

func replaceFile(path, content string, mode os.FileMode) error {
	if err := os.WriteFile(path+".new", []byte(content), mode); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
