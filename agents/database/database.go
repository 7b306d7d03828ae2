package database

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"haven/agents/systemd"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/disk"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// database is this node's server of one database.
type database struct {
	*Agent
	name    string // the name of the server's unit
	unit    Unit
	jobUnit Unit // runs a copy or a rewind
	log     *slog.Logger

	// These records change while an election or a promotion waits, so the disk gets them in the background.
	bookmark *nodefile.Background // see bookmark.go
	origin   *nodefile.Background // see received.go

	trust *introducer
	guard *networkGuard

	// changeLock is a semaphore held by whoever changes the server: the reconciler or an operation.
	changeLock chan struct{}
	wake       chan struct{}
	disk       storage

	lastAdvance     atomic.Int64 // when the position of the primary was last seen to grow, in Unix nanoseconds
	hung            atomic.Bool  // the last monitor found the server hung
	writesBlocked   atomic.Bool  // the last check of the disks returned errWritesBlocked
	responded       atomic.Bool  // the server has responded to this daemon
	recoveryStalled atomic.Bool  // the server is starting, and has made no progress for too long
	bookmarkFailed  atomic.Bool  // the bookmark could not be read the last time
	restartPending  atomic.Bool  // changed settings require a restart

	stateMu         sync.Mutex // guards the rest
	assigned        assignment
	stopReconciler  context.CancelCauseFunc // nil if no reconciler is running
	reconcilerEnded <-chan struct{}         // closed when the newest reconciler has ended; nil before the first
	cancelStep      context.CancelFunc      // cancels the reconciler's current step
	uninterruptible bool                    // a new task does not cancel the current step
	waiters         int                     // number of operations waiting for changeLock
	handle          serverHandle
	reported        replication.Report
	reportedSerial  uint64 // the assignment that has last been reported on
	inspected       inspected
	lastStop        stopKind
	stoppedAt       time.Time // of lastStop
	promoted        promotionResult
	switchover      *switchover // nil unless the task has a successor
}

// assignment is a task together with its group and resource.
type assignment struct {
	replication.Task
	serial   uint64
	group    string          // empty: no group has this server
	resource config.Resource // its ID is set once the server has had a task
}

// groupIn returns the name that the group of the server has in c, which may be nil. After a rename, the configuration
// has the new name before the server gets its next task, and the server must not lose its peers in between.
func (a assignment) groupIn(c *config.Cluster) string {
	if c == nil {
		return a.group
	}
	if g, ok := c.GroupOf(a.resource.ID); ok {
		return g.Name
	}
	return a.group
}

// stopKind is how this daemon last stopped the server from accepting writes.
type stopKind int

const (
	stopUnknown stopKind = iota
	stopGraceful
	stopKilled
)

func (a *Agent) newDatabase(def definition, r config.Resource) *database {
	d := &database{
		Agent:      a,
		name:       def.unit,
		log:        cmp.Or(a.host.Log, slog.New(slog.DiscardHandler)).With("database", def.unit),
		changeLock: make(chan struct{}, 1),
		wake:       make(chan struct{}, 1),
		assigned:   assignment{resource: r},
	}
	d.trust = &introducer{database: d}
	d.guard = &networkGuard{database: d, configured: make(chan struct{}, 1)}
	d.disk.writer = cmp.Or[testWriter](a.writer, &disk.Writer{})
	d.bookmark = d.bookmarkFile().InBackground()
	d.origin = d.originFile().InBackground()
	// parseDefinition has validated the name.
	d.unit, _ = a.Unit(def.unit)
	d.jobUnit, _ = a.Unit("haven-database-" + strings.ReplaceAll(def.unit, "@", "-"))
	return d
}

func (d *database) assignment() assignment {
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	return d.assigned
}

// serverHandle is the Server for one definition and one list of nodes.
type serverHandle struct {
	Server
	definition
	peers   []Peer
	cluster *config.Cluster
	serial  uint64 // of the assignment
}

// server returns the Server for the active configuration. It reopens the Server if the parameters or peers have
// changed.
func (d *database) server() serverHandle {
	c := d.cluster.Load()
	d.stateMu.Lock()
	defer d.stateMu.Unlock()
	old := d.handle
	if old.Server != nil && old.cluster == c && old.serial == d.assigned.serial {
		return old
	}

	def, _ := d.parseDefinition(d.assigned.resource) // the definition has already been validated
	current := serverHandle{
		Server:     old.Server,
		definition: def,
		peers:      peers(c, d.assigned.groupIn(c)),
		cluster:    c,
		serial:     d.assigned.serial,
	}
	if old.Server == nil || !maps.Equal(old.params, def.params) || !reflect.DeepEqual(old.peers, current.peers) {
		go closeServer(old.Server)
		current.Server = d.open(def, current.peers, d.unit, d.password, d.trust)
	}
	d.handle = current
	return current
}

// dropServer closes the Server, which may hold one of the server's connections.
func (d *database) dropServer() {
	d.stateMu.Lock()
	old := d.handle
	d.handle = serverHandle{}
	d.stateMu.Unlock()
	closeServer(old.Server)
}

func closeServer(s Server) {
	if c, ok := s.(io.Closer); ok {
		_ = c.Close()
	}
}

func (a *Agent) open(def definition, peers []Peer, unit Unit, password func() string, trust Trust) Server {
	return def.dialect.Open(Instance{
		Unit:        def.unit,
		Params:      def.params,
		Replication: def.replication,
		Node:        a.Node,
		Peers:       peers,
		Password:    password,
		Trust:       trust,
		Root:        a.Root,
		Dir:         filepath.Join(a.Dir, def.unit),
		StateDir:    a.host.StateDir,
		Service:     unit,
		Runner:      cmp.Or(a.host.Runner, a.Runner),
		Log:         cmp.Or(a.host.Log, slog.New(slog.DiscardHandler)).With("database", def.unit),
	})
}

// peers returns the nodes of a group. Their numbers do not depend on the order in the group's line.
func peers(c *config.Cluster, group string) (all []Peer) {
	if c == nil {
		return nil
	}
	g, _ := c.Group(group)
	for _, name := range g.Nodes {
		i := slices.IndexFunc(c.Nodes, func(n config.Node) bool { return n.Name == name })
		if i < 0 {
			continue
		}
		p := Peer{Node: name, Number: i + 1, ClusterPort: uint16(cmp.Or(c.Nodes[i].Port, c.Port))}
		for _, text := range c.Nodes[i].Addresses {
			if a, err := netip.ParseAddr(text); err == nil {
				p.Addresses = append(p.Addresses, a)
			}
		}
		all = append(all, p)
	}
	return all
}

// password returns the replication password. The password has 32 characters, which is MySQL's limit. Each database has
// a different password, because a database's server can read the password.
func (d *database) password() string {
	if d.host.Secret == nil { // outside the daemon
		return ""
	}
	return hex.EncodeToString(d.host.Secret("database: password of " + d.name)[:16])
}

// redactPassword returns a server's message as one line without the password: a server may quote a failed statement.
func redactPassword(password, text string) string {
	return process.Printable(strings.ReplaceAll(text, password, "REMOVED"))
}

// runtimeFile returns one of the agent's files that a reboot removes.
func (d *database) runtimeFile(kind string) nodefile.File {
	return nodefile.Volatile(filepath.Join(d.Dir, d.name+"."+kind))
}

// durableFile returns one of the agent's files that outlast a power cut.
func (d *database) durableFile(kind string) nodefile.File {
	return nodefile.Durable(filepath.Join(d.host.StateDir, d.name+"."+kind))
}

func (d *database) makeDir() error { return os.MkdirAll(filepath.Join(d.Dir, d.name), 0o700) }

// mark records whether the server may be accepting writes. The mark is kept in a file, because a restarted daemon must
// know this even if the server does not respond.
type mark string

const (
	markUnknown  mark = ""
	markReadOnly mark = "read-only"
	// markWritable lasts until a demotion: an interrupted promotion may still take effect.
	markWritable mark = "writable"
)

func (d *database) mark() mark {
	b, _ := d.runtimeFile("role").Read() // every error means markUnknown
	return mark(b)
}

func (d *database) setMark(m mark) error {
	if d.mark() == m {
		return nil
	}
	_ = d.runtimeFile("role").Remove() // if the write fails, unknown is better than wrong
	if err := d.makeDir(); err != nil {
		return err
	}
	return d.runtimeFile("role").Write([]byte(m))
}

// queryTimeout limits one query to the server or to systemd.
const queryTimeout = 2 * time.Second

// observation is the result of one probe of the server and its unit.
type observation struct {
	State
	systemd.Processes
	err          error // why the server did not respond; nil with RoleStopped
	unidentified bool  // the server must be left running; see identify.go
	lasting      bool  // see Server.IsLastingError
}

// probe queries the server and its unit. A server that responds counts as running, even outside its unit.
func (d *database) probe(ctx context.Context) (s observation) {
	limited, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	server := d.server()
	s.State, s.err = blocking.Call(limited, server.Observe)
	if s.err != nil && limited.Err() != nil && !provesAlive(s.err) {
		s.err = errUnresponsive
	}
	s.lasting = server.IsLastingError(s.err)

	limited, cancel = context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var err error
	s.Processes, err = d.unit.Processes(limited)
	switch {
	case s.err == nil:
		d.responded.Store(true)
	case (s.Any != 0 || err != nil) && s.isRefusal() && !d.isIdentified():
		s.State = State{}
		s.err = unidentifiedError(s.err)
		s.unidentified = true
		d.unit.RefreshCommand() // the operator may fix the unit without a restart
	case err != nil:
		s.State = State{}
		s.err = diag.Errorf("%w: %w", errUnitStateUnknown, err)
	case s.Starting || errors.Is(s.err, ErrStarting):
		s.State = State{Role: replication.RoleStarting}
	case s.Any == 0 && !provesAlive(s.err) && !errors.Is(s.err, errUnresponsive):
		s.State = State{Role: replication.RoleStopped}
		s.err = nil
	default:
		s.State = State{}
	}
	return s
}

var (
	errUnresponsive     = diag.New("the server is not responding")
	errMainExited       = diag.New("the server's main process has exited")
	errUnitStateUnknown = diag.New("systemd is not responding")
)

// provesAlive reports whether an error is the server's own response, which shows that the server is alive.
func provesAlive(err error) bool { return errors.Is(err, ErrBusy) || errors.Is(err, ErrStarting) }

func (s observation) stopped() bool { return s.Role == replication.RoleStopped }

// mainExited reports whether the main process has exited while others remain.
func (s observation) mainExited() bool {
	return s.err != nil && s.Main == 0 && s.Any != 0 && !s.Starting
}

// readOnly reports whether the server has answered that it is no primary.
func (s observation) readOnly() bool {
	return s.Role == replication.RoleReplica || s.Role == replication.RoleDetached
}

// mayWrite reports whether the server takes writes, or may do so without a further promotion.
func (d *database) mayWrite(s observation) bool {
	m := d.mark()
	switch {
	case s.Role == replication.RolePrimary:
		return true
	case s.stopped(), s.unidentified:
		return false
	case m == markUnknown:
		return !s.readOnly()
	}
	return m == markWritable
}

// acquire interrupts the reconciler and acquires changeLock. Only an urgent caller interrupts a boot of the server.
// The caller must call release even after an error.
func (d *database) acquire(ctx context.Context, urgent bool) (release func(), err error) {
	d.stateMu.Lock()
	d.waiters++
	if d.cancelStep != nil && (urgent || !d.uninterruptible) {
		d.cancelStep()
	}
	d.stateMu.Unlock()

	select {
	case d.changeLock <- struct{}{}:
	case <-ctx.Done():
		err = diag.Errorf("an earlier request to the server is still pending: %w", context.Cause(ctx))
	}

	d.stateMu.Lock()
	d.waiters--
	d.stateMu.Unlock()
	return func() {
		if err == nil {
			<-d.changeLock
		}
		d.wakeReconciler()
	}, err
}
