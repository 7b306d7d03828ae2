// Package drbd is the agent that makes this node Primary of a DRBD 8.4 or 9 resource, like
// the drbddisk script under Heartbeat. On the other nodes it keeps the resource up as Secondary.
//
// It runs drbdadm and reads /proc/drbd (8.4, drbd(8)) or drbdsetup status (9, drbdsetup(8)).
// All state comes from the kernel, except for that in contacts.go, comparison.go, connection.go, load.go, helper.go and
// stale.go. The package also serves the command line: it formats the status, and provides DRBD's configuration.
package drbd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// Agent makes this node Primary. The zero value is ready.
type Agent struct {
	// Root is prepended to /proc, /etc, /dev and /usr; empty: "/".
	Root string
	// Programs runs drbdadm for a diagnosis whose call has no runner. If Programs is nil too, drbd.conf is not checked.
	Programs process.Runner
	// RunDir is the daemon's run directory; empty: /run/haven. Only the daemon with that directory may change the module's
	// settings, of which a machine has one set. Any other is a witness or a test.
	RunDir string
	// RisksChanged, if not nil, is called when a survey would now have another result. It must not block.
	RisksChanged func()

	obstacles sync.Map // the headline of each resource's latest handlerObstacle
	contacts  peerContacts
	loads     diskLoads
	keeper    keeper
	comingUp  atomic.Int32 // the number of resources that Standby is bringing up

	seenDevices sync.Map // []string by storage name; see Disks
}

var (
	_ agents.Agent            = (*Agent)(nil)
	_ agents.ShutdownPreparer = (*Agent)(nil)
	_ agents.Diagnoser        = (*Agent)(nil)
)

var params = agents.Params{
	{Name: "resource", Default: "all",
		Doc: "the name of the resource in drbd.conf, which can also be given as the argument; all means every resource"},
	{Name: "connect_wait", Default: "5s",
		Doc: "how long to wait for the peer, whose data may be newer, if the resource has not connected since it came up"},
}

// Metadata describes the agent.
func (*Agent) Metadata(r config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:         "drbddisk",
		Summary:      "a DRBD resource that is Primary on the node that runs the group",
		Usage:        "drbddisk[::resource]",
		Replaces:     []string{"drbd"},
		Params:       params,
		Timing:       agents.Timing{Start: 60 * time.Second, Stop: 20 * time.Second, Monitor: 10 * time.Second, Interval: 10 * time.Second},
		Exclusive:    true,
		Claims:       []string{"drbddisk::" + cmp.Or(Resource(r), "all")},
		SelfFencing:  true,
		Replicated:   true,
		FaultsFollow: true, // the other copy may be unusable
		Details:      "haven drbd status",
		NoRehearsal:  true,
	}
}

// PrepareShutdown disconnects a Secondary, so that the Primary does not wait for this node.
func (*Agent) PrepareShutdown(ctx context.Context, runner process.Runner, r config.Resource) error {
	k := Kernel{Runner: runner}
	if err := k.DisconnectSecondary(ctx, r); err != nil {
		return diag.Errorf("cannot disconnect DRBD, so the Primary's writes may stall briefly: %w", err)
	}
	return nil
}

// definition is a parsed and validated resource.
type definition struct {
	names       []string // empty: all
	connectWait time.Duration
}

func parseDefinition(r config.Resource) (d definition, err error) {
	named, isNamed := r.Params["resource"]
	switch {
	case len(r.Args) > 1:
		return d, diag.Errorf("drbddisk: takes the name of one resource, got %q; write drbddisk::%s for each", r.Args, r.Args[0])
	case len(r.Args) == 1 && r.Args[0] == "":
		return d, errors.New(`drbddisk: the name of the resource after "::" is empty`)
	case len(r.Args) == 1 && isNamed:
		return d, diag.Errorf("drbddisk: given both the argument %q and resource = %q", r.Args[0], named)
	case isNamed && named == "":
		return d, errors.New(`drbddisk: resource = "" is empty`)
	}

	values := params.Bind(r)
	d.connectWait, err = time.ParseDuration(values["connect_wait"])
	if err != nil || d.connectWait < 0 {
		return d, diag.Errorf("drbddisk: connect_wait = %q: expected a duration such as 5s", values["connect_wait"])
	}
	if key, found := params.Unknown(r.Params); found {
		return d, diag.Errorf("drbddisk: %s = %q: unknown parameter; known: %s", key, r.Params[key], diag.Own(params.Names()))
	}

	name := values["resource"]
	if !isValidName(name) {
		return d, diag.Errorf("drbddisk: %q is not a valid DRBD resource name", name)
	}
	if name != "all" {
		d.names = []string{name}
	}
	return d, nil
}

// isValidName reports whether s is a valid resource name for drbd.conf and drbdadm.
func isValidName(s string) bool {
	return s != "" && s[0] != '-' && !strings.ContainsAny(s, " \t\n/\\;{}\"'")
}

// Resource returns the DRBD resource that a drbddisk definition names; empty means all.
func Resource(r config.Resource) string {
	d, err := parseDefinition(r)
	if err != nil || len(d.names) == 0 {
		return ""
	}
	return d.names[0]
}

// Check validates the definition.
func (a *Agent) Check(r config.Resource) error {
	_, err := parseDefinition(r)
	return err
}

// missingPrerequisite reports that DRBD is not installed, or that drbd.conf does not define the resource.
func (a *Agent) missingPrerequisite(ctx context.Context, c *agents.Call) (part, reason string) {
	k := a.kernel(c)
	if _, err := k.findProgram("drbdadm"); err != nil {
		return "drbdadm", "drbddisk: " + err.Error()
	}
	if version, _, err := k.version(); err == nil && version == "" && !agents.KernelModuleAvailable(k.path("/"), "drbd") {
		return "module", "drbddisk: this kernel has no module drbd: install the matching module (drbd-dkms rebuilds it for each kernel)"
	}

	conf, err := k.Conf(ctx)
	if errors.Is(err, os.ErrNotExist) {
		return "drbd.conf", "drbddisk: there is no /etc/drbd.conf on this node"
	}
	if err != nil {
		return "", "" // a start may still succeed; see handlerObstacle
	}
	name := Resource(c.Resource)
	_, defined := conf.Resource(name)
	if defined || name == "" && len(conf.Resources) > 0 {
		return "", ""
	}

	var known []string
	for _, r := range conf.Resources {
		known = append(known, r.Name)
	}
	if len(known) == 0 {
		known = []string{"none"}
	}
	fault := strings.TrimSpace("drbd.conf has no resource " + name)
	fix := fmt.Sprintf("if it exists on the peer, run haven drbd resync %s %s; if it is new, run haven drbd create %[1]s DEVICE",
		phrase.Shell(cmp.Or(name, "RESOURCE")), phrase.Shell(k.hostname()))
	return "resource", fmt.Sprintf("drbddisk: %s; defined resources: %s; %s", fault, strings.Join(known, ", "), fix)
}

func (a *Agent) kernel(c *agents.Call) *Kernel {
	if c.Runner == nil {
		return &Kernel{Runner: a.Programs, Root: a.Root}
	}
	return &Kernel{Runner: c.Runner, Root: a.Root}
}

// Start makes this node Primary, bringing the resource up first if necessary.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	k := a.kernel(c)
	all, err := k.Status(ctx, d.names...)
	if err != nil {
		return agents.Fail("start: %w", err)
	}
	if len(all) == 0 {
		return agents.Fail("start: drbd.conf has no resource for this node; check it with drbdadm dump")
	}
	for _, s := range all {
		if err := a.promote(ctx, c, s, d.connectWait); err != nil {
			return agents.Fail("start: %w", err)
		}
	}
	report := a.Monitor(ctx, c)
	if report.Outcome == agents.Soft { // the next monitor reports the problem
		report.Outcome = agents.Running
	}
	return report
}

// Stop makes this node Secondary. The resource stays up to receive the peer's writes.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	k := a.kernel(c)
	if idle, _ := k.isIdle(); idle {
		return agents.Report{Outcome: agents.Stopped}
	}
	all, err := statuses(ctx, k, d)
	if err != nil {
		return agents.Fail("stop: %w", err)
	}
	for _, s := range slices.Backward(all) {
		if err := demote(ctx, k, s); err != nil {
			return agents.Fail("stop: %w", err)
		}
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Monitor returns Running if this node is Primary and both copies are current, and Soft if this node is Primary but
// replication is degraded.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	d, err := parseDefinition(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	k := a.kernel(c)
	if idle, reason := k.isIdle(); idle {
		return agents.Reportf(agents.Stopped, "%s", diag.Own(reason))
	}
	// DRBD 9 reports its status only through a program, which a busy machine delays. A monitor that reaches its timeout
	// would count as failed, and a failed probe would be followed by a stop.
	if !c.Purpose.IsIdle() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, process.Remaining(ctx)/2)
		defer cancel()
	}
	all, err := statuses(ctx, k, d)
	if err != nil {
		return unreadableStatus(ctx, c, err)
	}

	report := agents.Report{Outcome: agents.Stopped}
	var primaries, others, reasons []string
	for _, s := range all {
		a.contacts.observe(&s)
		state, text := s.Health()
		if s.Primary() {
			text += splitBrainSuffix(k, &s)
			if err := k.keepUp(ctx, c.Log, &s, c.Permit); err != nil {
				c.Log.Warn("cannot reconnect DRBD to its peer", "group", c.Group, "resource", s.Resource, "error", err)
			}
			primaries = append(primaries, s.Resource)
		} else {
			others = append(others, s.Resource)
		}
		if text != "" {
			reasons = append(reasons, s.Resource+": "+text)
		}
		if severity(state) > severity(report.Outcome) {
			report.Outcome = state
		}
	}
	report.Reason = strings.Join(reasons, "; ")
	report.Cause = report.Reason // the reasons describe the kernel's states
	if len(primaries) > 0 && c.Purpose == agents.FindStray {
		return agents.Report{Outcome: agents.Running}
	}
	if len(primaries) > 0 && len(others) > 0 {
		return agents.Fail("this node is Primary for %s but not for %s; %s",
			diag.Own(strings.Join(primaries, ", ")), diag.Own(strings.Join(others, ", ")), report.Message())
	}
	return report
}

// unreadableStatus returns the result of a monitor that has failed to read DRBD's status. That is no reason to restart a
// group that is running.
func unreadableStatus(ctx context.Context, c *agents.Call, err error) agents.Report {
	switch {
	case c.Purpose == agents.CheckHealth:
		return agents.Reportf(agents.Soft, "cannot read the DRBD status: %w", err)
	case c.Purpose == agents.Probe && ctx.Err() != nil:
		// This leaves the state unknown, whereas a failed probe would be followed by a stop.
		return agents.Missing("cannot read the DRBD status: %w", err)
	}
	return agents.Fail("monitor: %w", err)
}

// statuses returns the status of a definition's resources. A definition without a name covers all resources in
// drbd.conf. If drbd.conf is unreadable, the definition covers all resources that are up, since no others can be
// Primary.
func statuses(ctx context.Context, k *Kernel, d definition) ([]Status, error) {
	names := d.names
	if len(names) == 0 {
		var err error
		names, err = k.Resources(ctx)
		if err != nil {
			up, err := k.activeConf(ctx)
			if err != nil {
				return nil, err
			}
			for _, r := range up.Resources {
				names = append(names, r.Name)
			}
		}
		if len(names) == 0 {
			return nil, nil
		}
	}
	return k.Status(ctx, names...)
}

// severity orders outcomes by severity. The worst of several resources is reported.
func severity(s agents.Outcome) int {
	return slices.Index([]agents.Outcome{agents.Stopped, agents.Running, agents.Soft, agents.Failed}, s)
}

// GroupOf returns the group and the Haven resource that manage the named DRBD resource.
func GroupOf(c *config.Cluster, name string) (config.Group, config.Resource, bool) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if covers(r, name) {
				return g, r, true
			}
		}
	}
	return config.Group{}, config.Resource{}, false
}

// covers reports whether r is a drbddisk resource that manages the named DRBD resource.
func covers(r config.Resource, name string) bool {
	if r.Agent != "drbddisk" {
		return false
	}
	own := Resource(r)
	return own == "" || own == name
}
