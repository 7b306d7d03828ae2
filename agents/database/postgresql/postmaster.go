package postgresql

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/fileproxy"
	"haven/internal/process"
)

// postmaster is a server's main process, as postmaster.pid describes it (pidfile.h).
type postmaster struct {
	process.ID
	port, socketDir, status string
}

const (
	statusReady    = "ready"
	statusStopping = "stopping"
)

var errStopped = diag.New("PostgreSQL is not running")

func (l *layout) postmaster() (postmaster, error) {
	text, err := datadir.ReadFile(l.dataPath("postmaster.pid"))
	if process.IsShortage(err) {
		return postmaster{}, err
	}
	lines := append(strings.Split(string(text), "\n"), make([]string, 8)...)
	pid, _ := strconv.Atoi(lines[0])
	id, ok := l.process(pid)
	if !ok {
		return postmaster{}, errStopped
	}
	return postmaster{id, lines[3], lines[4], strings.TrimSpace(lines[7])}, nil
}

// isReady reports whether the server accepts logins.
func (l *layout) isReady() bool {
	p, err := l.postmaster()
	return err == nil && p.status == statusReady
}

// process identifies a live process of this server. The PID may be stale, and reused by any other process.
func (l *layout) process(pid int) (process.ID, bool) {
	p, err := process.Read(pid)
	if err != nil || p.State == 'Z' {
		return process.ID{}, false
	}
	if p.Command != "postgres" && p.Command != "postmaster" {
		return process.ID{}, false
	}
	cwd, err := fileproxy.Stat(fmt.Sprintf("/proc/%d/cwd", pid))
	if errors.Is(err, os.ErrPermission) { // root in a container may lack CAP_SYS_PTRACE
		return p.ID, true
	}
	data, _ := fileproxy.Stat(l.data)
	return p.ID, err == nil && fileproxy.SameFile(cwd, data)
}

// isWiped reports whether the data directory is known to hold no database.
func (l *layout) isWiped() bool {
	_, err := fileproxy.Stat(l.dataPath("global", "pg_control"))
	return errors.Is(err, os.ErrNotExist)
}

// controlData is the part of global/pg_control that has been the same in all versions (pg_control.h).
type controlData struct {
	Identity   uint64
	_          [2]uint32
	State      uint32
	_          uint32
	_          uint64
	Checkpoint uint64 // where the last checkpoint's record begins
	_          uint64
	Timeline   uint32 // of the last checkpoint
}

// Values of control.State.
const (
	stateShutDown = 1 + iota
	stateShutDownInRecovery
	stateShuttingDown
	stateCrashRecovery
	stateArchiveRecovery
	stateProduction
)

// isStandby reports whether the server is in archive recovery, or has stopped during archive recovery.
func (c controlData) isStandby() bool {
	return c.State == stateArchiveRecovery || c.State == stateShutDownInRecovery
}

func (l *layout) readControl() (c controlData, err error) {
	raw, err := datadir.ReadFile(l.dataPath("global", "pg_control"))
	if err == nil {
		_, err = binary.Decode(raw, binary.NativeEndian, &c)
	}
	return c, err
}
