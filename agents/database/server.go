package database

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"slices"

	"haven/agents"
	"haven/agents/database/internal/certificate"
	"haven/agents/database/internal/datadir"
	"haven/agents/systemd"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/backupstream"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

// Dialect is one kind of database server.
type Dialect struct {
	// Units are patterns (path.Match) for the names of its systemd units, without ".service".
	Units []string
	// IdleBytes bounds what the dialect's server reads and writes in two minutes if it is stuck in a recovery; 0: next
	// to nothing.
	IdleBytes uint64
	// Params are the parameters that only this dialect takes.
	Params agents.Params
	// Open returns the server of an instance. It touches nothing, so it works for a server that is not installed.
	Open func(Instance) Server
}

// Instance is the server of one database on this node.
type Instance struct {
	Unit        string            // without ".service"
	Params      map[string]string // of the resource
	Replication config.Replication
	Node        string // the local node
	Peers       []Peer // the group's nodes in their order, the local node included
	// Password returns the password of the account with which the servers log in to each other, and from which
	// backupstream derives its key. The password is the same on all nodes, has only letters and digits, and changes
	// with the cluster's key.
	Password func() string
	Trust    Trust  // nil where no server logs in to another, as in haven database prepare
	Root     string // is prepended to the distribution's paths; empty: "/"
	Dir      string // existing runtime directory for the dialect's files; root only, cleared by a reboot
	StateDir string // existing directory for files that survive a reboot; empty outside the daemon and its jobs
	Service  Service
	Runner   process.Runner
	Log      *slog.Logger
}

// Peer is a node that has a server of the database.
type Peer struct {
	Node      string
	Number    int          // from 1; differs between the nodes
	Addresses []netip.Addr // one for each link
	// Port is 0 unless the peer's server uses a different port than the local server.
	Port uint16
	// ClusterPort is the TCP port of the peer's daemon.
	ClusterPort uint16
}

// IsPeer reports whether a client's host, as a server shows it, is the name or an address of one of the peers.
func IsPeer(peers []Peer, host string) bool {
	address, _ := netip.ParseAddr(host) // a name matches no address
	return slices.ContainsFunc(peers, func(p Peer) bool { return p.Node == host || slices.Contains(p.Addresses, address.Unmap()) })
}

// Service runs the server's processes.
type Service interface {
	// Start returns when the service manager counts the server as started. env is added to the server's environment for
	// this start only.
	Start(ctx context.Context, env ...string) error
	// Stop stops the server in the distribution's way, and returns when no process is left.
	Stop(ctx context.Context) error
	// Kill ends all the server's processes with SIGKILL, and returns when none is left.
	Kill(ctx context.Context) error
	// Processes describes the unit. The call is cheap while the server runs, once its start has finished.
	Processes(ctx context.Context) (systemd.Processes, error)
	// PID returns the server's main process, or 0 if no process is left.
	PID(ctx context.Context) (int, error)
	// StartCommand returns how the server is started. The result is cached, so the call is cheap and does not depend on
	// systemd.
	StartCommand() (systemd.Command, error)
}

// Server controls the local server. All methods are idempotent, return soon after the context ends, and keep nothing in
// memory that a new daemon would need. Methods that change the server are called one at a time; methods that only read
// may be called at any time. A Server that is an io.Closer is closed after its last use.
type Server interface {
	// Observe asks a running server for its state. The connection is new, or on a replica at most a few seconds old. An
	// error that wraps ErrBusy or ErrStarting shows that the server is alive.
	Observe(ctx context.Context) (State, error)
	// IsLastingError reports whether an error of Observe is the server's answer, and is not caused by load or a shutdown.
	// Such a server does not hang, and would give the same answer again.
	IsLastingError(err error) bool
	// Boot starts a stopped server read-only, replicating from nobody. It returns ErrNoData if the data directory is
	// empty.
	Boot(ctx context.Context, options BootOptions) error
	// Detach ends the replication permanently, also across a restart, and returns the final position. It returns
	// ErrStarting while the position is still growing, and ErrIncomplete if the server may have lost what it had
	// acknowledged. wasPrimary means that this node had the primary last, or that no node has had the primary yet.
	Detach(ctx context.Context, wasPrimary bool) (replication.Position, error)
	// Promote applies all that a detached server has received, and then makes the server writable. If the server
	// restarts by itself, it is read-only again.
	Promote(ctx context.Context, p Promotion) error
	// Applier describes what applies the backlog. It is called every second, during Promote. After an error all work of the
	// server counts as progress.
	Applier(ctx context.Context) (Applier, error)
	// WaitFor makes a primary's commits wait for any one of these nodes, or for none, and returns when that is in
	// effect. It also keeps the replication account usable, from Instance.AdmittedAddresses. Only this method may ever
	// let a waiting commit succeed.
	WaitFor(ctx context.Context, nodes []string) error
	// Replicas returns a primary's position, and then its connected replicas.
	Replicas(ctx context.Context) (position uint64, replicas []Replica, err error)
	// Commits asks a primary about its commits. It is called every few seconds, and takes no lock that a waiting commit
	// may hold.
	Commits(ctx context.Context) (Commits, error)
	// PrepareDemotion does in advance what Demote would otherwise have to wait for, such as a checkpoint. The primary
	// keeps accepting writes, and any other method may be called meanwhile. It returns ErrLargeStatement if it should be
	// called again later.
	PrepareDemotion(ctx context.Context) error
	// Demote ends all writes; waiting commits fail. It then gives the nodes in drain a moment to catch up. It leaves
	// the server stopped, or read-only and detached. After an error the caller kills the server.
	Demote(ctx context.Context, drain []string) error
	// Follow makes a read-only server a replica of primary, at its first address. It returns ErrForeign, ErrDiverged or
	// ErrNeedsCopy if that cannot work. It is called repeatedly, and changes nothing if the server already follows. It
	// succeeds only if the server has the primary's history, also if the server has connected by itself.
	Follow(ctx context.Context, primary Peer) error
	// Rewind undoes a stopped server's divergent writes, after saving them in the new directory aside. It returns
	// ErrNeedsCopy if a rewind is impossible. Unless the error also wraps ErrUnchanged, the data counts as damaged.
	Rewind(ctx context.Context, primary Peer, aside string, progress Progress) error
	// PlanCopy returns what a copy from the primary replaces, or an error if the copy cannot work. It changes no data,
	// and the server may be running.
	PlanCopy(ctx context.Context, primary Peer) (datadir.CopyPlan, error)
	// Copy fills the emptied or missing directories of the plan from the primary. The server is stopped before and after.
	Copy(ctx context.Context, primary Peer, plan datadir.CopyPlan, progress Progress) error
	// Bookmark returns a short text that identifies a recent point in the history of a running server, or "" if there
	// is no point worth recording. It returns ErrRolledBack if the history no longer has the point previous, which may
	// be empty. A server that is not the primary can be sure of that only after Detach, unless the error is
	// ErrOverwritten.
	Bookmark(ctx context.Context, previous string) (string, error)
	// AcceptRollback is called on a server that is to be the primary despite ErrRolledBack. Afterwards no server that
	// has the lost part of the history can follow this primary.
	AcceptRollback(ctx context.Context) error
	// Validate reads the files anew, and returns the errors that would keep the server from starting. The server may be
	// running or stopped. Validate changes nothing. An error means that the result is unknown.
	Validate(ctx context.Context) ([]problem.Problem, error)
	// Settings returns the settings that are unsuitable for failover. It reads files, and needs no running server.
	Settings(ctx context.Context) ([]Setting, error)
	// Inspect asks a running server, primary or not, what endangers a failover or the data. It is called every few
	// seconds, so it must be cheap, and it changes nothing. With an error it returns what it has found nevertheless.
	Inspect(ctx context.Context) (Inspection, error)
	// Certificates asks a running server for the chain by which the other nodes are to verify it. A server that proves
	// itself by the password needs none. It returns ErrNoProof if the server offers no TLS, or cannot be verified.
	Certificates(ctx context.Context) (certificate.Chain, error)
	// Volatile asks a running server for the tables that a failover does not protect. It may be expensive.
	Volatile(ctx context.Context) (Volatile, error)
	// Directories returns where the server writes, the data directory first. It needs no running server.
	// Like all methods, it returns ErrUnidentified if the unit does not show where the server's files are.
	Directories(ctx context.Context) ([]string, error)
}

// BackupSource is a Server whose copies need a program on the primary's node.
type BackupSource interface {
	// AnswerBackup is called on the primary, at any time. See backupstream.Source.
	AnswerBackup(ctx context.Context, request backupstream.Request, pipe *os.File) error
}

// Checker is a Server with requirements that must hold before Haven takes control of the server.
type Checker interface {
	// CheckManageable returns an error, with its fix, if Haven could not restart the server. It changes nothing.
	CheckManageable() error
}

// OfflinePositioner is a Server that knows its position while it is stopped. An election then need not wait for its
// boot.
type OfflinePositioner interface {
	// OfflinePosition returns the position that Detach will return after the next Boot. It is Known only if the server
	// was a primary and has shut down cleanly.
	OfflinePosition(ctx context.Context) replication.Position
}

// Reloader is a Server that can load its settings without a restart.
type Reloader interface {
	// Reload tells the server to read its files again, and does not wait for that. It does nothing if the server is stopped.
	Reload(ctx context.Context) error
}

// State is the state that a running server reports.
type State struct {
	Engine     string           // display name, such as "PostgreSQL 15"
	Role       replication.Role // RolePrimary, RoleReplica or RoleDetached
	Identity   string           // see replication.Report
	Source     string           // see replication.Report
	Empty      bool             // see replication.Report
	Standalone bool             // see replication.Report
	Port       uint16           // on which the server listens for the other nodes
}

// Inspection is the result of Server.Inspect.
type Inspection struct {
	Version  string // see replication.Report
	Findings []problem.Problem
	// Received is the position that a read-only server would have after a forced promotion. It is unknown for a primary.
	Received replication.Position
	// Unfit is the result of Server.Settings, without the settings that an operator may well have chosen.
	Unfit []Setting
	// Settings are those that must agree between the servers.
	Settings   []replication.Setting
	Validation Validation
}

// Validation checks that a server could start with its current files. That is too expensive for every inspection.
type Validation struct {
	Key string                                           // changes whenever the result may change; see FilesKey
	Run func(context.Context) ([]problem.Problem, error) // nil: there is no such check
}

// Commits is the state of a primary's commits.
type Commits struct {
	Synchronous bool // commits wait for a replica
	// Waits names what commits are waiting for now. A name must change when the commits make progress: a name that
	// persists means that the commits hang.
	Waits []string
}

// Replica is a replica that is connected to the local primary. Positions are offsets, as in replication.Position.
type Replica struct {
	Node     string
	Received uint64 // the replica has acknowledged everything up to this position
	Applied  uint64 // the replica's readers see everything up to this position
}

// Setting is a server setting that is unsuitable for failover, with its fix.
type Setting struct {
	Name    string // identifies the finding, if Line is empty
	Reason  string // what is wrong, and the consequence
	File    string // Line is to be appended to this file, which may not exist yet
	Line    string // empty if the operator must decide
	Replace bool   // Line replaces the file's contents
	Restart bool   // the fix takes effect only after a restart of the server
	Opens   bool   // Line makes the server listen on more addresses; see Listener
	// Preamble means that Line only makes the following lines possible, as a section header does.
	Preamble bool
	Fix      string       // what the operator has to do, if Line is empty
	Code     problem.Code // empty: replication.Degrades; Prepare ignores an Advisory setting without Line
	// CreateCertificate creates the certificate that Line names. It is nil for other settings.
	CreateCertificate func() error
}

func (s Setting) addsCertificate() bool { return s.CreateCertificate != nil }

// Progress receives the progress of a copy or a rewind. totalBytes is 0 if it is unknown.
type Progress func(step string, doneBytes, totalBytes uint64)

// Errors that a Server wraps, with the details.
var (
	ErrBusy        = diag.New("the server has no free connection")
	ErrStarting    = diag.New("the server is starting or recovering")
	ErrIncomplete  = diag.New("the server may be missing writes that it acknowledged")
	ErrForeign     = diag.New("the server holds a different database than the primary")
	ErrDiverged    = diag.New("the server has diverged from the primary")
	ErrNeedsCopy   = diag.New("the server needs a new copy of the data")
	ErrNoData      = diag.Errorf("%w: it has no database", ErrNeedsCopy)
	ErrRolledBack  = diag.New("the server has gone back to an earlier state, for example after a restore")
	ErrOverwritten = diag.Errorf("%w, and has different data in place of the lost writes", ErrRolledBack)
	ErrUnchanged   = diag.New("the data is unchanged")

	// ErrOwnWrites means that a copy would displace committed writes which the primary does not have.
	ErrOwnWrites = diag.Errorf("%w, but has writes that the primary lacks", ErrNeedsCopy)
	// ErrUnreadable is Copy's error for data that has arrived, but that this node's server cannot use.
	ErrUnreadable = diag.New("this node's server cannot read all tables of the copy")

	ErrUnidentified = diag.New("Haven cannot identify the server")
	// ErrWiped is Observe's error for a server process whose files have been deleted.
	ErrWiped = diag.New("the server's data directory has been deleted or emptied")
)

// SurplusError is an ErrOwnWrites from a server that can tell an operator more about those writes.
type SurplusError struct {
	Err error // wraps ErrOwnWrites
	// Advice says how to display the writes and, if there is a way, how to do without a copy if they have changed no
	// data. It has one line for each step.
	Advice string
}

func (e *SurplusError) Error() string { return e.Err.Error() }
func (e *SurplusError) Unwrap() error { return e.Err }
