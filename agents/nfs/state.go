package nfs

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"haven/internal/nodefile"
)

// state is the mounted recovery state. Its methods block while the volume is frozen; see withVolume.
type state struct {
	dir  string
	root string // see Agent.root
}

// The files of the state.
const (
	formatFile      = "format" // see stateFormat
	nameFile        = "name"   // the server's identity
	leaseFile       = "lease"  // see beginGrace
	clientsFile     = "clients.json"
	idleClientsFile = "idle-clients.json" // see package wake
	trackerDir      = "nfsdcld"
	statdDir        = "statd"
	stateNumberFile = "statd/state" // changes with each restart; see sm-notify(8)
	monitoredDir    = "statd/sm"    // statd's records of the clients that have locked since the start
)

func (a *Agent) state() state { return state{dir: filepath.Join(a.dir, "state"), root: a.root} }

func (s state) path(name string) string { return filepath.Join(s.dir, name) }

// file returns a record of the state. Another node reads it after this one has lost its power.
func (s state) file(name string) nodefile.File { return nodefile.Durable(s.path(name)).WithMode(0o644) }

// restartState is what a starting server needs to know of its predecessors.
type restartState struct {
	Name        string        `json:"name"`
	StateNumber uint32        `json:"state_number"`
	Clients     clients       `json:"clients"`
	Grace       time.Duration `json:"grace"`
}

// beginRestart prepares the state for a new server, and initializes an empty one.
func (s state) beginRestart(lease time.Duration) (restartState, error) {
	if err := s.checkFormat(); err != nil {
		return restartState{}, err
	}
	name, err := s.serverName()
	if err != nil {
		return restartState{}, err
	}
	monitored, err := s.monitoredClients()
	if err != nil {
		return restartState{}, err
	}
	known := s.clients().with(clients{Locking: monitored})
	if err := s.saveClients(known); err != nil {
		return restartState{}, err
	}
	grace, err := s.beginGrace(lease)
	if err != nil {
		return restartState{}, err
	}
	number := s.nextStateNumber()
	if err := s.resetStatd(number); err != nil {
		return restartState{}, err
	}
	return restartState{Name: name, StateNumber: number, Clients: known, Grace: grace}, s.saveFormat()
}

// serverName returns the server's identity. The name is random, because a client takes two servers of one name for the
// same server (RFC 8881, 2.10.5), and so that the name survives the renaming of a group.
func (s state) serverName() (string, error) {
	name, err := s.file(nameFile).Read()
	isLost := errors.Is(err, nodefile.ErrAbsent) || errors.Is(err, nodefile.ErrDamaged)
	if !isLost {
		return string(name), err
	}
	name = []byte("haven-" + strings.ToLower(rand.Text()))
	return string(name), s.file(nameFile).Write(name)
}

// resetStatd deletes statd's records and sets the state number. It gives the files to statd's user, whose ID
// differs between nodes.
func (s state) resetStatd(number uint32) error {
	if err := os.RemoveAll(s.path(monitoredDir)); err != nil {
		return err
	}
	if err := os.MkdirAll(s.path(monitoredDir), 0o700); err != nil {
		return err
	}
	uid, gid := s.statdUser()
	for _, dir := range []string{statdDir, monitoredDir} {
		if err := os.Lchown(s.path(dir), uid, gid); err != nil {
			return err
		}
	}
	content := binary.NativeEndian.AppendUint32(nil, number)
	return s.file(stateNumberFile).WithOwner(uid, gid).Write(content)
}

// nextStateNumber returns an odd number, which means "up", that no client has seen.
func (s state) nextStateNumber() uint32 {
	b, _ := s.file(stateNumberFile).Read()
	if len(b) != 4 {
		return mathrand.Uint32N(1<<30) | 1 // clients may remember the numbers of a lost state
	}
	return binary.NativeEndian.Uint32(b) + 2
}

// statdUser returns the distribution's user for statd, which runs as the owner of its directory.
func (s state) statdUser() (uid, gid int) {
	for _, dir := range []string{"/var/lib/nfs/statd/sm", "/var/lib/nfs/sm"} {
		var info syscall.Stat_t
		if syscall.Stat(filepath.Join(s.root, dir), &info) == nil {
			return int(info.Uid), int(info.Gid)
		}
	}
	return os.Getuid(), os.Getgid()
}

// monitoredClients returns the clients in statd's records: addresses, or names if lockd is set to use them.
func (s state) monitoredClients() ([]string, error) {
	files, err := os.ReadDir(s.path(monitoredDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var hosts []string
	for _, file := range files {
		if !file.Type().IsRegular() {
			continue
		}
		records, err := os.ReadFile(filepath.Join(s.path(monitoredDir), file.Name()))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		for line := range strings.Lines(string(records)) {
			// Five fields describe lockd's callback. The client and the server follow.
			if fields := strings.Fields(line); len(fields) == 7 {
				hosts = append(hosts, fields[5])
			}
		}
	}
	return hosts, nil
}

// clients lists the clients to notify after a failover.
type clients struct {
	// Locking are the NFS 3 clients that may hold locks. statd's own records are not enough: statd deletes them when
	// lockd stops, and lacks the clients that have yet to reclaim.
	Locking []string `json:"locking,omitempty"`
}

// with returns the sorted union.
func (c clients) with(other clients) clients {
	locking := slices.Concat(c.Locking, other.Locking)
	slices.Sort(locking)
	return clients{Locking: slices.Compact(locking)}
}

// clients returns the saved clients. A damaged list counts as empty, so that the server can start.
func (s state) clients() clients {
	saved, _ := s.file(clientsFile).ReadJSON[clients]()
	return saved
}

// saveClients writes the list, if it has changed.
func (s state) saveClients(list clients) error {
	b, err := json.Marshal(list)
	if err != nil {
		return err
	}
	if old, _ := s.file(clientsFile).Read(); bytes.Equal(old, b) {
		return nil
	}
	// A start must not wait for another sync. The options of mountImage store the list within a second, and whole.
	return nodefile.Volatile(s.path(clientsFile)).Write(b)
}
