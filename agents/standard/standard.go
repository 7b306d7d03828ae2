// Package standard is the registry of the agents that Haven ships.
package standard

import (
	"path/filepath"

	"haven/agents"
	"haven/agents/address"
	"haven/agents/answer"
	"haven/agents/delay"
	"haven/agents/drbd"
	"haven/agents/exec"
	"haven/agents/filesystem"
	"haven/agents/ipvs"
	"haven/agents/ldirectord"
	"haven/agents/mailto"
	"haven/agents/nfs"
	"haven/agents/ocf"
	realserveragent "haven/agents/realserver"
	"haven/agents/route"
	"haven/agents/script"
	"haven/agents/systemd"
	"haven/director/realserver"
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
	// Programs asks OCF agents for their meta-data; nil: they are not asked.
	Programs process.Runner
	// Lenient is passed on as agents.Options.Lenient.
	Lenient bool
	// Witness is true if this node runs no resources.
	Witness bool
}

// New returns a registry of all native agents, scripts, systemd units and OCF agents.
func New(o Options) *agents.Registry {
	var scripts script.Scripts
	loopback := &realserver.Host{Dir: filepath.Join(o.Dir, "realserver")}
	addresses := address.New()
	addresses.Loopback = loopback
	mounts := filesystem.New()
	mounts.Dir = filepath.Join(o.Dir, "filesystem")
	routes, source := route.New()
	units := &systemd.Units{Root: o.SystemdRoot}
	return agents.NewRegistry(agents.Options{
		Natives: []agents.Agent{
			addresses,
			&answer.Agent{},
			&delay.Agent{Dir: filepath.Join(o.Dir, "delay")},
			&drbd.Agent{},
			&delay.Dummy{Dir: filepath.Join(o.Dir, "delay")},
			&exec.Agent{Dir: filepath.Join(o.Dir, "exec")},
			mounts,
			&ipvs.Agent{},
			&ipvs.Sync{},
			&mailto.Agent{Dummy: delay.Dummy{Dir: filepath.Join(o.Dir, "mailto")}},
			&ldirectord.Agent{Dir: o.HeartbeatDir, Script: o.ldirectordScriptFinder(&scripts)},
			nfs.New(filepath.Join(o.Dir, "nfs")),
			&realserveragent.Agent{Host: loopback},
			routes,
			source,
			o.newDatabaseAgent(units),
		},
		Script:       scripts.New,
		Unit:         units.Unit,
		OCF:          &ocf.Tree{Root: o.OCFRoot, Runner: o.Programs},
		ResourceDirs: o.ResourceDirs,
		InitDir:      o.InitDir,
		Lenient:      o.Lenient,
		Witness:      o.Witness,
	})
}

// ldirectordScriptFinder finds a script of that name, for nodes without a file for the native
// agent.
func (o Options) ldirectordScriptFinder(scripts *script.Scripts) func() (agents.Agent, bool) {
	plain := agents.NewRegistry(agents.Options{Script: scripts.New, ResourceDirs: o.ResourceDirs, InitDir: o.InitDir})
	return func() (agents.Agent, bool) {
		found, err := plain.Find("ldirectord")
		return found.Agent, err == nil && found.Kind == agents.Heartbeat
	}
}
