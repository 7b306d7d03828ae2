package reservation

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

const (
	diskA = "/dev/disk/by-id/wwn-0xa"
	diskB = "/dev/disk/by-id/wwn-0xb"
)

// unit is the state of a disk, as SPC-3 describes it. Sessions have names.
type unit struct {
	keys      map[string]key
	holder    string
	attention map[string]bool
	aborted   int
	volatile  bool // it lacks APTPL
}

// storage has two disks, and answers as sg_persist does.
type storage struct {
	mu    sync.Mutex
	units map[string]*unit
}

func newStorage() *storage {
	s := &storage{units: map[string]*unit{}}
	for _, path := range []string{diskA, diskB} {
		s.units[path] = &unit{keys: map[string]key{}, attention: map[string]bool{}}
	}
	return s
}

func (s *storage) run(session string, args []string) process.Output {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.units[args[len(args)-1]]
	if u.attention[session] {
		delete(u.attention, session)
		return process.Output{Exit: exitUnitAttention}
	}
	if args[0] == "--in" {
		return process.Output{Stdout: dump(u.read(args[1]))}
	}

	options := map[string]key{}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		n, _ := strconv.ParseUint(value, 0, 64)
		options[name] = key(n)
	}
	return process.Output{Exit: u.write(session, args[1], options["--param-rk"], options["--param-sark"])}
}

func (u *unit) read(action string) []byte {
	data := make([]byte, 8)
	switch {
	case action == "--report-capabilities" && !u.volatile:
		data[2] = 1
	case action == "--read-reservation" && u.holder != "":
		data = binary.BigEndian.AppendUint64(data, uint64(u.keys[u.holder]))
		data = append(data, 0, 0, 0, 0, 0, 1, 0, 0)
	}
	return data
}

func (u *unit) write(session, action string, own, other key) (exit int) {
	switch {
	case action == "--register-ignore" && u.volatile:
		return exitIllegalRequest
	case action == "--register-ignore":
		u.keys[session] = other
	case u.keys[session] != own:
		return exitConflict
	case action == "--register":
		delete(u.keys, session)
		if u.holder == session {
			u.holder = ""
		}
	case action == "--preempt-abort":
		return u.preempt(session, other)
	case u.holder == "" || u.holder == session:
		u.holder = session
	default:
		return exitConflict
	}
	return 0
}

func (u *unit) preempt(session string, victim key) (exit int) {
	exit = exitConflict
	for name, k := range maps.Clone(u.keys) {
		if k != victim {
			continue
		}
		exit = 0
		u.aborted++
		if u.holder == name {
			u.holder = session
		}
		if name != session {
			delete(u.keys, name)
			u.attention[name] = true
		}
	}
	return exit
}

func dump(data []byte) (text string) {
	for offset := 0; offset < len(data); offset += 16 {
		text += fmt.Sprintf(" %02x     % x\n", offset, data[offset:min(offset+16, len(data))])
	}
	return text
}

// node is an agent with its session.
type node struct {
	*Agent
	t       *testing.T
	storage *storage
	session string
	origin  string
	disks   []string
	inUse   bool
	before  func() // called before each command; may be nil
	lose    string // the next command with this argument does not reach the disk, and yet succeeds
}

func (s *storage) newNode(t *testing.T, name string) *node {
	n := &node{t: t, storage: s, session: name, origin: "ours", disks: []string{diskA}}
	n.Agent = &Agent{Dir: t.TempDir(), Node: name, Programs: n, root: t.TempDir()}
	n.checkUnused = func(string) error {
		if n.inUse {
			return errInUse
		}
		return nil
	}
	n.attach(diskA, "sda", "device/scsi_disk")
	n.attach(diskB, "sdb", "device/scsi_disk")
	return n
}

// attach gives the node a block device with one directory in /sys.
func (n *node) attach(path, name, dir string) {
	for _, dir := range []string{"/dev/disk/by-id", "/dev/" + name, filepath.Join("/sys/class/block", name, dir)} {
		if err := os.MkdirAll(n.root+dir, 0o755); err != nil {
			n.t.Fatal(err)
		}
	}
	if err := os.Symlink("../../"+name, n.root+path); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) Run(_ context.Context, c process.Command) (process.Output, error) {
	if n.before != nil {
		n.before()
	}
	if slices.Contains(c.Args, n.lose) {
		n.lose = ""
		const empty = " 00     00 00 00 00 00 00 00 00\n"
		return process.Output{Stdout: empty, All: "transport: Host_status=0x0e [DID_TRANSPORT_DISRUPTED]\n" + empty}, nil
	}
	return n.storage.run(n.session, c.Args), nil
}

func (n *node) call() *agents.Call {
	return &agents.Call{Resource: config.Resource{Agent: "reservation", Args: n.disks}, Origin: n.origin, Depth: agents.Survey}
}

func (n *node) start(grant uint64) agents.Report {
	c := n.call()
	c.Grant = grant
	return n.Start(n.t.Context(), c)
}

func (n *node) stop() agents.Report    { return n.Stop(n.t.Context(), n.call()) }
func (n *node) monitor() agents.Report { return n.Monitor(n.t.Context(), n.call()) }

func (n *node) diagnosis() (text string) {
	for _, p := range agents.Diagnose(n.t.Context(), n.Agent, n.call()) {
		text += fmt.Sprintf("%s: %s\n", p.Code, p.Headline)
	}
	return text
}

func expect(t *testing.T, r agents.Report, outcome agents.Outcome, cause string) {
	t.Helper()
	if r.Outcome != outcome || !strings.Contains(r.Cause, cause) {
		t.Fatalf("got %+v, want %s with %q", r, outcome, cause)
	}
}

func (s *storage) expectHolder(t *testing.T, path, session string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := s.units[path].holder; got != session {
		t.Fatalf("%s is held by %q, want %q", path, got, session)
	}
}
