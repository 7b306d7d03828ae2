package nfs

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io/fs"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"haven/internal/atomicfile"
	"haven/internal/tcp"
)

// state is the mounted recovery state. Its methods block while the volume is frozen; see withVolume.
type state struct {
	dir string
}

// The files of the state.
const (
	nameFile        = "name"             // the server's identity
	connectionsFile = "connections.json" // the clients' TCP connections
	trackerDir      = "nfsdcld"
	statdDir        = "statd"
	stateNumberFile = "statd/state" // changes with each restart; see sm-notify(8)
	monitoredDir    = "statd/sm"    // statd's records of the clients that have locked since the start
	// reclaimingDir has the records of earlier starts until a grace period has run to its end. A client that is
	// interrupted by a second failover is so notified again.
	reclaimingDir = "reclaiming"
)

func (a *Agent) state() state { return state{dir: filepath.Join(a.dir, "state")} }

func (s state) path(name string) string { return filepath.Join(s.dir, name) }

// restartState is what a starting server needs to know of its predecessors.
type restartState struct {
	name           string
	hasLockClients bool // NFS 3 clients may want to reclaim locks
}

// beginRestart prepares the state for a new server, and initializes an empty one.
func (s state) beginRestart() (restartState, error) {
	name, err := s.serverName()
	if err != nil {
		return restartState{}, err
	}
	if err := s.retainLockClients(); err != nil {
		return restartState{}, err
	}
	if err := s.resetStatd(); err != nil {
		return restartState{}, err
	}
	clients, err := s.lockClients()
	return restartState{name: name, hasLockClients: len(clients) > 0}, err
}

// serverName returns the server's identity. It is random, because a client takes two servers of one name
// for the same (RFC 8881, 2.10.5), and so that it survives the renaming of a group.
func (s state) serverName() (string, error) {
	name, err := os.ReadFile(s.path(nameFile))
	if !errors.Is(err, os.ErrNotExist) {
		return string(name), err
	}
	name = []byte("haven-" + strings.ToLower(rand.Text()))
	return string(name), atomicfile.WriteSynced(s.path(nameFile), name, 0o644, os.Getuid(), os.Getgid())
}

// retainLockClients takes over statd's records, which statd deletes when lockd stops.
func (s state) retainLockClients() error {
	root, err := os.OpenRoot(s.dir) // statd's user must not redirect root with a link
	if err != nil {
		return err
	}
	defer root.Close()
	for _, dir := range []string{monitoredDir, reclaimingDir} {
		if err := root.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	records, err := fs.ReadDir(root.FS(), monitoredDir)
	if err != nil {
		return err
	}
	for _, record := range records {
		if !record.Type().IsRegular() {
			continue
		}
		if err := root.Rename(filepath.Join(monitoredDir, record.Name()), filepath.Join(reclaimingDir, record.Name())); err != nil {
			return err
		}
	}
	return nil
}

// resetStatd advances the state number, and gives the files to statd's user, whose ID differs between nodes.
func (s state) resetStatd() error {
	number, err := s.stateNumber()
	if err != nil {
		number = mathrand.Uint32N(1<<30) | 1 // clients may remember the numbers of a lost state
	}
	uid, gid := statdUser()
	for _, dir := range []string{statdDir, monitoredDir} {
		if err := os.Lchown(s.path(dir), uid, gid); err != nil {
			return err
		}
	}
	next := binary.NativeEndian.AppendUint32(nil, number+2) // odd means up
	return atomicfile.WriteSynced(s.path(stateNumberFile), next, 0o644, uid, gid)
}

func (s state) stateNumber() (uint32, error) {
	b, err := os.ReadFile(s.path(stateNumberFile))
	if err != nil {
		return 0, err
	}
	var number uint32
	_, err = binary.Decode(b, binary.NativeEndian, &number)
	return number, err
}

// statdUser returns the distribution's user for statd, which runs as the owner of its directory.
func statdUser() (uid, gid int) {
	for _, dir := range []string{"/var/lib/nfs/statd/sm", "/var/lib/nfs/sm"} {
		var info syscall.Stat_t
		if syscall.Stat(dir, &info) == nil {
			return int(info.Uid), int(info.Gid)
		}
	}
	return os.Getuid(), os.Getgid()
}

// lockClients returns the NFS 3 clients that may reclaim locks: addresses, or names if lockd is set to use them.
func (s state) lockClients() ([]string, error) {
	files, err := os.ReadDir(s.path(reclaimingDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var clients []string
	for _, file := range files {
		records, err := os.ReadFile(filepath.Join(s.path(reclaimingDir), file.Name()))
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(records)) {
			// Five fields describe lockd's callback. The client and the server follow.
			if fields := strings.Fields(line); len(fields) == 7 {
				clients = append(clients, fields[5])
			}
		}
	}
	slices.Sort(clients)
	return slices.Compact(clients), nil
}

// forgetLockClients follows the end of a grace period. A client that has missed it must not be invited to reclaim
// later, because another one may have held its lock in between.
func (s state) forgetLockClients() error { return os.RemoveAll(s.path(reclaimingDir)) }

// connections returns the saved connections. They only speed up the recovery, so a damaged list counts as empty.
func (s state) connections() []tcp.Connection {
	var list []tcp.Connection
	b, _ := os.ReadFile(s.path(connectionsFile))
	_ = json.Unmarshal(b, &list)
	return list
}

func (s state) saveConnections(list []tcp.Connection) error {
	b, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return atomicfile.Write(s.path(connectionsFile), b, 0o600)
}
