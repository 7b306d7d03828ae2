// Package nfs is the agent of the kernel's NFS server. It makes a failover look like a quick reboot of
// one server, from which clients of NFS 3 and 4 recover their open files and locks (RFC 8881, 8.4.2;
// statd(8)). For that, these must be the same on all nodes:
//
//   - file handles, which contain the export's fsid (exports.go);
//   - the server's name, and its lists of the clients that may reclaim (state.go).
//
// The agent runs nfsd and its helper daemons itself (server.go, daemons.go), in place of the distribution's units
// (host.go). Threads, versions and the helpers' ports still come from nfs.conf(5). Once the virtual IP is up, the agent
// tells the clients of the restart (clients.go). grace.go and idle_clients.go keep their wait short.
package nfs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"haven/agents"
	"haven/agents/nfs/internal/wake"
	"haven/config"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
	"haven/problem"
)

// Agent runs the node's NFS server, for one group at a time. The server survives a restart of the daemon.
type Agent struct {
	dir  string
	root string // prepended to the system's paths; tests change it

	volume blocking.Gate // see withVolume

	sleepers    sleepers
	recorder    wake.Recorder
	startedHere atomic.Uint64 // server.Since of the newest start by this daemon
}

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Confined  = (*Agent)(nil)
	_ agents.Diagnoser = (*Agent)(nil)
	_ agents.Recoverer = (*Agent)(nil)
	_ agents.Standby   = (*Agent)(nil)
	_ agents.Waiter    = (*Agent)(nil)
)

// New returns the agent. dir is its run directory, which must be empty after a boot.
func New(dir string) *Agent {
	return &Agent{dir: dir, root: "/"}
}

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:    config.NFSAgent,
		Summary: "the kernel's NFS server and its exports; clients keep their open files and locks",
		Usage:   config.ExportForm,
		Params: []agents.Param{
			{Name: "DIRECTORY", Required: true, Doc: "first argument: a directory on an earlier file system of the group"},
			{Name: "CLIENTS", Required: true,
				Doc: "second argument: addresses, networks, host names, @netgroups or *, separated by commas"},
			{Name: "OPTIONS", Default: "rw,sync,no_subtree_check",
				Doc: "third argument: further options of exports(5), separated by commas"},
			{Name: leaseParam, Default: "90s",
				Doc: "the NFS 4 lease time, set in [resources.nfs]; it limits how long an unreachable client keeps its locks, " +
					"and how long it can delay the others after a failover"},
		},
		Replaces:  []string{"nfs", "nfsserver", "exportfs"},
		Provides:  config.ProvidesNothing,
		Singleton: agents.NFSServer,
		// The server does not answer while its file system is frozen, and faulty exports would move with the group.
		FaultsFollow: true,
		Timing:       agents.Timing{Start: time.Minute, Stop: time.Minute, Monitor: 20 * time.Second, Interval: 10 * time.Second},
		NoRehearsal:  true,
	}
}

// Check requires exports, and accepts a lease time.
func (*Agent) Check(r config.Resource) error {
	if len(r.Items) == 0 || len(r.Args) > 0 {
		return diag.Errorf("nfs takes no args; write each export in the group's line as %s", diag.Own(config.ExportForm))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Params)) {
		if name != leaseParam {
			return diag.Errorf("nfs has no parameter %q, only %s", name, diag.Own(leaseParam))
		}
	}
	if _, err := leaseOf(r); err != nil {
		return err
	}
	for _, item := range r.Items {
		if _, err := config.ParseExport(item); err != nil {
			return err
		}
	}
	return nil
}

// review warns of what would cost clients their data or their locks in a failover.
func (a *Agent) review(c *agents.Call) (warnings []problem.Problem) {
	if len(virtualIPs(c.Later)) == 0 {
		warnings = append(warnings, agents.Warningf("address", "no virtual IP follows the exports, "+
			"so clients get errors or long delays in a failover: put it at the end of the line"))
	}
	for _, e := range c.Resource.Exports() {
		if slices.Contains(e.Options, "async") {
			warnings = append(warnings, agents.Warningf(e.Directory+" async",
				"%s is exported with async, so a failover can lose acknowledged writes: remove the option", e.Directory))
		}
		wholeVolume := config.VolumeOf(e.Directory, c.Earlier) == e.Directory
		if wholeVolume && slices.Contains(e.Options, "no_root_squash") {
			warnings = append(warnings, agents.Warningf(e.Directory+" no_root_squash",
				"with no_root_squash, clients can delete the server's own file %s: export a subdirectory",
				filepath.Join(e.Directory, imageName)))
		}
	}
	if err := checkNetworks(c.Resource.Exports()...); err != nil {
		warnings = append(warnings, agents.Warningf("networks", "%v", err))
	}
	if err := a.checkClientMounts(); err != nil {
		warnings = append(warnings, agents.Warningf("mounts", "%v", err))
	}
	return warnings
}

// virtualIPs returns the addresses that the resources bring up.
func virtualIPs(resources []config.Resource) []netip.Addr {
	var addresses []netip.Addr
	for _, r := range resources {
		if address, ok := r.ServiceAddress(); ok {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// server is the record of a start. It exists from before the first change until the end of the stop.
type server struct {
	// Group and Resource are the identity of the resource that has started the server.
	Group    string `json:"group"`
	Resource string `json:"resource,omitempty"`

	Since     uint64                `json:"since"`           // of the start, in process.Ticks
	Addresses []netip.Addr          `json:"addresses"`       // the group's virtual IPs
	Volumes   []string              `json:"volumes"`         // the group's mount points, without symbolic links
	Image     string                `json:"image,omitempty"` // the file with the recovery state
	Lease     time.Duration         `json:"lease"`
	Delegated bool                  `json:"delegated,omitempty"` // the node allowed delegations before the start
	Restart   restartState          `json:"restart"`
	Threads   string                `json:"threads,omitempty"`  // nfsd's thread count when the server was last named
	Ports     []uint16              `json:"ports,omitempty"`    // see serverPorts
	Version3  bool                  `json:"version3,omitempty"` // nfs.conf enables NFS 3
	Daemons   map[string]process.ID `json:"daemons,omitempty"`  // by program; set when the start is complete
}

// belongsTo reports whether the call's resource has started the server. A record without a Resource is matched by its Group.
func (s server) belongsTo(c *agents.Call) bool {
	id := c.ID()
	return s.Group == id.Group && (s.Resource == "" || s.Resource == id.Name)
}

func (a *Agent) recordFile() nodefile.File {
	return nodefile.Volatile(filepath.Join(a.dir, "server.json"))
}

// load returns the record. Its Group is empty if no server is started.
func (a *Agent) load() (server, error) {
	s, err := a.recordFile().ReadJSON[server]()
	if errors.Is(err, nodefile.ErrAbsent) {
		return s, nil
	}
	return s, err
}

func (a *Agent) save(s server) error { return a.recordFile().WriteJSON(s) }

var errVolumeBusy = diag.New("the exported file system is not responding")

// withVolume calls f, which accesses the group's file systems. Such access blocks for as long as DRBD has frozen the
// file systems, so f is abandoned when ctx ends.
func (a *Agent) withVolume(ctx context.Context, f func() error) error {
	_, err := blocking.CallGated(ctx, &a.volume, func(context.Context) (any, error) { return nil, f() })
	if err != nil && ctx.Err() != nil {
		return errVolumeBusy
	}
	return err
}

// path returns the location of a file of the system.
func (a *Agent) path(elements ...string) string {
	return filepath.Join(a.root, filepath.Join(elements...))
}

// run runs a program that must succeed.
func run(ctx context.Context, c *agents.Call, program string, args ...string) error {
	path := cmp.Or(process.Find(program), program)
	_, err := process.RunChecked(ctx, c.Runner, process.Command{Path: path, Args: args})
	return err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func removeIfExists(path string) error {
	if !exists(path) {
		return nil
	}
	return os.Remove(path)
}
