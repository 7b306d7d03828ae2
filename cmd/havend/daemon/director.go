package daemon

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"

	"haven/agents"
	"haven/agents/ipvs/director"
	"haven/agents/ipvs/director/ipvs"
	"haven/checks"
	"haven/cmd/havend/internal/configfile"
	"haven/cmd/havend/internal/reporting"
	"haven/config"
	"haven/config/ldirectord"
	"haven/internal/process"
	"haven/internal/safefile"
	"haven/membership/published"
	"haven/resources"
)

// directorSet holds the daemon's directors and their health check engine.
type directorSet struct {
	*director.Directors
	engine        *checks.Engine
	log           *slog.Logger
	node          string
	registry      *agents.Registry
	published     *published.State
	setFileAlerts func(file string, alerts []config.Alert)
	// files remembers the path of each resource's ldirectord.cf, so that its virtual services survive
	// if the file is moved away.
	files map[config.ResourceID]string
}

// newDirectorSet makes the directors of this node. Nothing is checked before they
// are configured.
func newDirectorSet(n *node, registry *agents.Registry, reporter *reporting.Reporter) (*directorSet, error) {
	set := &directorSet{
		log:           n.log,
		node:          n.name,
		registry:      registry,
		published:     n.published,
		setFileAlerts: reporter.Alerts.SetFileAlerts,
		files:         map[config.ResourceID]string{},
	}
	programs := n.programs("check")
	set.engine = checks.New(checks.Options{
		Programs: programs,
		Log:      n.log,
		Began:    reporter.Metrics.ProbeBegan,
		Changed: func(string, checks.Health) {
			set.Changed()
			n.published.NotifyChange()
		},
	})

	delay := &ipvs.ConnectionDelay{File: filepath.Join(n.settings.RunDir, "ipvs-delay.json")}
	err := delay.ReleaseStale()
	if err != nil {
		n.log.Error("new connections to this node's directors will fail", "error", err)
	}
	set.Directors, err = director.New(director.Options{
		Table: ipvs.New(ipvs.NewSystem(ipvs.Options{})), Checker: set.engine, Dir: n.settings.RunDir, Log: n.log,
		Notify: reporter.OnDirectorEvent, Present: director.Present, DelayConnections: delay.Begin,
		Run:       func(ctx context.Context, argv []string) error { return runHook(ctx, n.programs("hook"), argv) },
		Interface: set.firstInterface,
		Open:      set.openLdirectord,
		Tune: func() {
			changed, err := ipvs.EnableExpiry()
			if err != nil {
				n.log.Warn("connections to removed real servers will hang until they time out", "error", err)
			}
			if len(changed) > 0 {
				n.log.Info("enabled IPVS sysctls that were 0", "set", strings.Join(changed, ", "))
			}
		},
	})
	if err != nil {
		set.engine.Close()
		return nil, err
	}
	return set, nil
}

// run runs the directors until ctx ends. It leaves the IPVS tables in place.
func (set *directorSet) run(ctx context.Context) {
	set.Run(ctx)
	set.engine.Close()
}

// configureDirectors gives the directors the active configuration and the operators' requests, until ctx ends. It runs
// outside the event loop, because it searches for files, and needs a lock that is held during writes.
func (set *directorSet) configureDirectors(ctx context.Context) {
	var seen *published.ActiveConfig
	for ctx.Err() == nil {
		changed := set.published.Changed()
		s := set.published.Status()
		set.SetFrozen(published.FrozenGroups(s, set.node))
		set.SetOverrides(s.ServerOverrides)
		if f := set.published.Active(); f != seen {
			seen = f
			set.Configure(set.units(&f.Config))
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// openLdirectord reads an ldirectord.cf for the directors, and registers its mail alerts.
func (set *directorSet) openLdirectord(path string) (director.File, error) {
	if err := safefile.CheckProtected(path); err != nil { // the file names programs that run as root
		return director.File{}, err
	}
	f, err := ldirectord.Load(path, nil)
	if err != nil {
		return director.File{}, err
	}
	configfile.ProtectPasswords(set.log, &config.Cluster{Directors: f.Directors}, path)
	set.setFileAlerts(path, f.Alerts(director.FileName(path, "")))
	return director.File{
		Directors: f.Directors, Autoreload: f.Autoreload, Callback: f.Callback, MaintenanceDir: f.MaintenanceDir,
		InMaintenance: f.InMaintenance,
	}, nil
}

// runHook runs a director's hook.
func runHook(ctx context.Context, programs resources.Programs, argv []string) error {
	return resources.HookError(programs.Run(ctx, process.Command{Path: argv[0], Args: argv[1:]}))
}

// units returns the directors that this node may run.
func (set *directorSet) units(c *config.Cluster) []director.Unit {
	return director.Units(c, set.node, set.fileOf)
}

// fileOf returns the path of the file that defines a resource's directors, or "" if it has none.
func (set *directorSet) fileOf(group string, r config.Resource) string {
	a, ok := set.registry.Native(r.Agent).(agents.DirectorReader)
	if !ok {
		return ""
	}
	id := r.IDIn(group)
	if path, err := a.Path(r); err == nil {
		set.files[id] = path
	}
	path := set.files[id]
	if path == "" && set.Recorded(id) {
		path = a.ExpectedPath(r) // the previous daemon ran this director, so keep its table until the probe
	}
	return path
}

// firstInterface returns the interface that has this node's first address.
func (set *directorSet) firstInterface() (string, error) {
	return director.FirstInterface(&set.published.Active().Config, set.node)
}
