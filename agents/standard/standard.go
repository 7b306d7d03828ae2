// Package standard is the registry of the agents that Haven ships.
package standard

import (
	"path/filepath"

	"haven/agents"
	"haven/agents/address"
	"haven/agents/answer"
	"haven/agents/database"
	"haven/agents/delay"
	"haven/agents/drbd"
	"haven/agents/drbd/volume"
	"haven/agents/exec"
	"haven/agents/filesystem"
	"haven/agents/internal/realserver"
	"haven/agents/ipvs"
	"haven/agents/ldirectord"
	"haven/agents/mailto"
	"haven/agents/nfs"
	"haven/agents/ocf"
	realserveragent "haven/agents/realserver"
	"haven/agents/reservation"
	"haven/agents/route"
	"haven/agents/script"
	"haven/agents/systemd"
	"haven/config"
	"haven/internal/forwarding"
	"haven/internal/process"
)

// Options tells the agents where to find files and keep their state.
type Options struct {
	// Dir is the run directory, /run/haven; agents use sub-directories of it.
	Dir string
	// Node is this node; empty: unknown, so that settings which depend on it are not verified.
	Node string
	// HeartbeatDir is searched for ldirectord.cf; empty: /etc/ha.d.
	HeartbeatDir string
	// ResourceDirs hold heartbeat scripts; empty: /etc/ha.d/resource.d.
	ResourceDirs []string
	// InitDir holds LSB scripts; empty: /etc/init.d.
	InitDir string
	// SystemdRoot is prepended to systemd's directories; empty: "/".
	SystemdRoot string
	// OCFRoot holds OCF agents; empty: /usr/lib/ocf.
	OCFRoot string
	// Programs asks OCF agents for their meta-data, and shared disks for their reservations; nil: they are not asked.
	Programs process.Runner
	// Lenient is passed on as agents.Options.Lenient.
	Lenient bool
	// Witness is true if this node runs no resources.
	Witness bool
}

// Set is a registry together with the agents in it that need more from the daemon than calls.
type Set struct {
	Registry  *agents.Registry
	Databases *database.Agent
	Forwarder *forwarding.Forwarder
	// RisksChanged receives a value when an agent has noticed that Registry.FailoverRisks would now have another result.
	RisksChanged chan struct{}

	natives    []agents.Agent
	units      *systemd.Units
	ipvs       ipvs.Agent
	sync       ipvs.Sync
	ldirectord ldirectord.Agent
}

func (s *Set) signalRisks() {
	select {
	case s.RisksChanged <- struct{}{}:
	default:
	}
}

// IsUpgrading reports whether a package manager is changing the package of a unit or a database that the registry has
// looked up.
func (s *Set) IsUpgrading() bool { return s.units.IsUpgradingAny() }

// New returns a registry of all native agents, scripts, systemd units and OCF agents.
func New(o Options) *agents.Registry { return NewSet(o).Registry }

// NewSet returns the agents of New. It reads no file and starts nothing.
func NewSet(o Options) *Set {
	var scripts script.Scripts
	loopback := &realserver.Host{Dir: filepath.Join(o.Dir, "realserver")}
	addresses := address.New()
	addresses.Loopback = loopback
	nfsServer := nfs.New(filepath.Join(o.Dir, "nfs"))
	addresses.BeforeAdding = nfsServer.WakeClients
	addresses.BeforeRemoving = nfsServer.LeaveClients
	mounts := filesystem.New()
	mounts.Dir = filepath.Join(o.Dir, "filesystem")
	routes, source := route.New()
	units := &systemd.Units{Root: o.SystemdRoot}
	s := &Set{
		RisksChanged: make(chan struct{}, 1),
		Databases:    o.newDatabaseAgent(units),
		units:        units,
		Forwarder:    &addresses.Forwarder,
		ldirectord:   ldirectord.Agent{Dir: o.HeartbeatDir, Script: o.ldirectordScriptFinder(&scripts)},
	}
	s.natives = []agents.Agent{
		addresses,
		&answer.Agent{},
		&delay.Agent{Dir: filepath.Join(o.Dir, "delay")},
		&drbd.Agent{Programs: o.Programs, RunDir: o.Dir, RisksChanged: s.signalRisks},
		&delay.Dummy{Dir: filepath.Join(o.Dir, "delay")},
		&exec.Agent{Dir: filepath.Join(o.Dir, "exec")},
		mounts,
		&s.ipvs,
		&s.sync,
		&mailto.Agent{Dir: filepath.Join(o.Dir, "mailto")},
		&s.ldirectord,
		nfsServer,
		&realserveragent.Agent{Host: loopback},
		&reservation.Agent{Dir: filepath.Join(o.Dir, "reservation"), Node: o.Node, Programs: o.Programs},
		routes,
		source,
		s.Databases,
	}
	s.Registry = agents.NewRegistry(agents.Options{
		Natives:      s.natives,
		Script:       scripts.New,
		Unit:         units.Unit,
		OCF:          &ocf.Tree{Root: o.OCFRoot, Runner: o.Programs},
		ResourceDirs: o.ResourceDirs,
		InitDir:      o.InitDir,
		Lenient:      o.Lenient,
		Witness:      o.Witness,
	})
	return s
}

// AttachDirectors gives the daemon's directors to the agents that activate them. Call it before their first operation.
func (s *Set) AttachDirectors(d ipvs.Directors) {
	s.ipvs.Directors = d
	s.sync.Directors = d
	s.ldirectord.Directors = d
}

// AttachJobs connects the jobs of systemd timers to the cluster. Call it before the first operation.
func (s *Set) AttachJobs(jobs systemd.Jobs) { s.units.Jobs = jobs }

// Withdrawals is config.Withdrawals, including what the clients of the agents lose.
func Withdrawals(old, next *config.Cluster, serves func(group string) bool) []string {
	return config.Withdrawals(old, next, serves, nfs.Withdrawn)
}

// PeerHandlers returns the handlers of the calls that agents get from other nodes, by method.
func PeerHandlers(h agents.Host) map[string]agents.PeerHandler { return volume.PeerHandlers(h) }

// ldirectordScriptFinder finds a script of that name, for nodes without a file for the native
// agent.
func (o Options) ldirectordScriptFinder(scripts *script.Scripts) func() (agents.Agent, bool) {
	plain := agents.NewRegistry(agents.Options{Script: scripts.New, ResourceDirs: o.ResourceDirs, InitDir: o.InitDir})
	return func() (agents.Agent, bool) {
		found, err := plain.Find("ldirectord")
		return found.Agent, err == nil && found.Kind == agents.Heartbeat
	}
}
