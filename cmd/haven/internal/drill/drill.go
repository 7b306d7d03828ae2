// Package drill implements haven drill, which fails a group over on purpose and measures the outage as a
// client sees it.
//
// A drill first checks that a failover is safe now, and then acts through the daemon's API. The failback is stored in
// the cluster before the failure, so the group returns even if the drill is killed.
package drill

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
	"haven/problem"
)

// The kinds of failure.
const (
	byMove  = "move"  // stop the group cleanly, and start it on another node
	byPower = "power" // fence and reboot its owner
)

// options describes a drill. The fields are the flags of haven drill, and errors use the names of the flags.
type options struct {
	How     string        // byMove or byPower
	Address string        // to probe, ADDRESS[:PORT]; empty: the group's first address
	Command string        // a shell command to probe with, instead of an address
	Stay    time.Duration // until the failback; at least a second
	Timeout time.Duration // of the whole drill; the caller applies the timeout to its context
}

// validate returns a usage error if the options are invalid or contradict each other.
func (o options) validate() error {
	if o.How != byMove && o.How != byPower {
		return control.Errorf(api.CodeUsage, "--how %q: expected move or power", o.How)
	}
	if o.Stay < time.Second || o.Timeout <= o.Stay {
		return control.Errorf(api.CodeUsage, "--stay %v must be at least 1s, and less than --timeout %v",
			o.Stay, o.Timeout)
	}
	return nil
}

// drill is a deliberate failover of one group that has been found safe.
type drill struct {
	opts     options
	client   *control.Client
	report   control.Report
	active   *config.Cluster
	group    api.GroupStatus
	def      config.Group
	takeover config.Wait // what the coordinator predicts for byPower
	prober   *prober
}

// Result is what a drill has measured. docs/reference/json.md describes its JSON.
type Result struct {
	// Group is the group that was tested.
	Group string `json:"group"`
	// How is "move" or "power".
	How string `json:"how"`
	// Home is the node that ran the group before the drill.
	Home string `json:"home"`
	// To is the node that ran the group after the failover.
	To string `json:"to,omitempty"`
	// Target is the address or the command that was probed every 100 ms.
	Target string `json:"target"`
	// From is the node that sent the probes, or ran the command.
	From string `json:"from"`
	// CanOwn is true if that node can run the group, so that its probes may bypass the network.
	CanOwn bool `json:"can_own"`
	// Note says how to measure from a client in that case.
	Note string `json:"note,omitempty"`
	// MaxOutage is the longest downtime that the configured timeouts allow, in nanoseconds.
	MaxOutage time.Duration `json:"max_outage"`
	Stages    []Stage       `json:"stages"`
	Failover  Outage        `json:"failover"`
	// Failback has the same fields as "failover", for the failback. It is missing in a dry run.
	Failback *Outage `json:"failback,omitempty"`
}

// ExceedsLimit reports whether an outage was longer than the configuration allows.
func (r Result) ExceedsLimit() bool {
	worst := r.Failover.Duration
	if r.Failback != nil && r.How == byMove { // the failback has the same limit
		worst = max(worst, r.Failback.Duration)
	}
	return worst > r.MaxOutage
}

// Stage is an observed step of the failover.
type Stage struct {
	// After is the time from the beginning of the drill to this step, in nanoseconds.
	After time.Duration `json:"after"`
	// Text says what happened in this step.
	Text string `json:"text"`
}

// prepare plans a drill of group g of the report, with options that have passed validate. It changes
// nothing in the cluster. If the drill is not safe now, the error has api.CodeUnsafe and lists
// the reasons.
func prepare(ctx context.Context, client *control.Client, r control.Report, g api.GroupStatus, o options) (*drill, error) {
	if r.OnWitness() {
		return nil, control.Errorf(api.CodeNoPermission, "a witness does not accept commands: run the drill on a node")
	}
	configuration, err := client.Configuration(ctx)
	if err != nil {
		return nil, err
	}
	d := &drill{opts: o, client: client, report: r, group: g, active: &configuration.Active}
	if err := d.chooseTarget(); err != nil {
		return nil, err
	}
	reasons, err := d.refusals(ctx)
	if err != nil {
		return nil, err
	}
	if len(reasons) > 0 {
		return nil, control.Errorf(api.CodeUnsafe, "cannot run a drill of %s: %s", g.Name, strings.Join(reasons, "; "))
	}
	return d, nil
}

// chooseTarget decides what to probe.
func (d *drill) chooseTarget() error {
	d.def, _ = d.active.Group(d.group.Name)
	switch addresses := d.def.Addresses(); {
	case d.opts.Command != "":
		d.prober = commandProber(d.opts.Command)
	case d.opts.Address != "":
		d.prober = tcpProber(d.opts.Address)
	case len(addresses) > 0:
		// A link-local address is the last choice: such an address is reachable only from its own link.
		first := max(slices.IndexFunc(addresses, func(a netip.Addr) bool { return !config.IsIPv6LinkLocal(a) }), 0)
		d.prober = tcpProber(addresses[first].String())
	default:
		return control.Errorf(api.CodeUsage,
			"%s has no virtual IP to probe: use --at ADDRESS:PORT or --command", d.group.Name)
	}
	return nil
}

// refusals returns the reasons not to fail the group over now.
func (d *drill) refusals(ctx context.Context) (reasons []string, err error) {
	add := func(format string, a ...any) { reasons = append(reasons, fmt.Sprintf(format, a...)) }
	s, g := d.report.Status, d.group
	if h := d.report.Health; h.Level != problem.OK {
		add("the cluster is not healthy (haven status): %s", h.Summary)
	}
	if s.Pending != "" {
		add("a new configuration is pending")
	}

	for _, x := range s.Groups {
		if x.Home != "" {
			add("%s has been moved temporarily, perhaps by another drill: it will fail back to %s automatically", x.Name, x.Home)
		}
	}
	for _, req := range d.requests() {
		add("%s (undo: %s)", req.Text, req.Undo)
	}

	switch {
	case g.State != api.GroupRunning || g.Owner == "":
		add("%s is %s, not running", g.Name, g.State)
		return reasons, nil
	case g.Pinned != "":
		add("%s must stay on %s for now: %s", g.Name, g.Owner, g.Pinned)
	case len(g.Diverged) > 0:
		add("its replicas have diverged")
	case !g.Movable():
		add("no other node can run it (see haven status --why %s)", phrase.Shell(g.Name))
	}

	if d.opts.How == byPower {
		d.powerRefusals(add)
		r, err := d.client.Request(ctx, api.Request{Verb: api.RequestWhatIf, Node: g.Owner})
		if err != nil {
			return nil, err
		}
		if r.Code != api.CodeOK {
			add("%s", r.Text)
		}
		for _, x := range r.Changes {
			if x.CausesOutage() {
				add("%s", x.Text)
			}
			if x.Group == g.Name && x.After != nil {
				d.takeover = *x.After
			}
		}
	}
	if err := d.prober.probeOnce(ctx); err != nil {
		add("%s is already unreachable: %v (choose another probe with --at ADDRESS:PORT or --command)",
			d.prober.target, err)
	}
	return reasons, nil
}

// requests returns the operators' requests that affect the group or its nodes.
func (d *drill) requests() []health.ActiveOverride {
	s, g := d.report.Status, d.group
	if g.Home != "" { // a temporary move is reported separately
		g.Moved = ""
	}
	s.Groups = []api.GroupStatus{g}
	s.ServerOverrides = nil
	s.Nodes = slices.DeleteFunc(slices.Clone(s.Nodes), func(n api.NodeStatus) bool {
		return !slices.Contains(d.def.Nodes, n.Name)
	})
	return health.ActiveOverrides(s)
}

// powerRefusals adds the reasons not to fence the owner: a device must work, and must switch the
// node on again.
func (d *drill) powerRefusals(add func(string, ...any)) {
	owner := d.group.Owner
	canReboot := false
	if owner == d.report.Node {
		add("this node would be powered off: run this command on another node")
	}
	for _, f := range d.active.Devices(owner) {
		if f.Agent == config.FenceManual || f.Agent == config.FenceWatchdog {
			continue
		}
		canReboot = true
		if f.Action != config.FenceReboot {
			add("fence device %s has action = %q, so %s would stay off", f.Name, f.Action, owner)
		}
		works := func(s api.DeviceStatus) bool { return s.Name == f.Name && s.State == api.CheckOK }
		if !slices.ContainsFunc(d.report.Devices, works) {
			add("fence device %s is not known to work", f.Name)
		}
	}
	if !canReboot {
		add("no fence device can reboot %s", owner)
	}
}

// outageLimit returns the longest outage that the configuration allows, and an explanation.
func (d *drill) outageLimit() (time.Duration, string) {
	stop := d.def.StopBudget()
	start := d.def.StartBudget()
	if d.opts.How == byPower {
		w := d.takeover
		w.Fencing = config.FencingTime(d.active.Devices(d.group.Owner)) // the drill fences the owner in any case
		limit := w.Max + w.Fencing + start
		return limit, fmt.Sprintf("failover after %s; the configured timeouts allow at most %s, including the start",
			w, config.FormatDuration(limit.Round(100*time.Millisecond)))
	}
	return stop + start, fmt.Sprintf("the configured timeouts allow at most %s for the stop and the start", config.FormatDuration(stop+start))
}

// initialResult returns the part of the result that is known before the drill.
func (d *drill) initialResult() Result {
	limit, _ := d.outageLimit()
	return Result{Group: d.group.Name, How: d.opts.How, Home: d.group.Owner, Target: d.prober.target,
		From: d.report.Node, CanOwn: d.canOwn(), Note: d.note(), MaxOutage: limit, Stages: []Stage{}}
}

func (d *drill) canOwn() bool { return slices.Contains(d.def.Nodes, d.report.Node) }

// note says how to measure from outside, or returns "" if this node does so already. An owner
// reaches its own address even if a firewall or a stale ARP entry keeps every client away.
func (d *drill) note() string {
	if !d.canOwn() {
		return ""
	}
	remedy := "use --command 'ssh CLIENT ...'"
	if d.opts.Command != "" {
		remedy = "the command must probe from another host, as with 'ssh CLIENT ...'"
	}
	return fmt.Sprintf("%s can run %s, and its probes then bypass the network; to measure from a client, %s",
		d.report.Node, d.group.Name, remedy)
}

// plan says what execute will do, and what that means for a database.
func (d *drill) plan() string {
	text := d.describeFault()
	db := d.group.Database
	if db == nil {
		return text
	}
	if db.Replication == config.Asynchronous && d.opts.How == byPower {
		text += "\nthe database will lose the writes that its replica has not received"
	}
	if d.opts.Command == "" {
		text += "\nthe probe only connects: to measure the downtime for writes, use a --command that writes"
	}
	return text
}

func (d *drill) describeFault() string {
	name := d.group.Name
	owner := d.group.Owner
	if d.opts.How == byPower {
		return fmt.Sprintf("%s will be fenced and rebooted; once it is online, and after %s at the earliest, "+
			"%s will fail back",
			owner, config.FormatDuration(d.opts.Stay), name)
	}
	return fmt.Sprintf("%s will move from %s to another node, and fail back after %s",
		name, owner, config.FormatDuration(d.opts.Stay))
}
