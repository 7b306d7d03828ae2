package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/phrase"
)

// natives maps OCF agents to Haven's own. These have the same names for the parameters that they understand.
var natives = map[string]string{
	"ocf:heartbeat:IPaddr2": "IPaddr2", "ocf:heartbeat:IPaddr": "IPaddr2", "ocf:heartbeat:IPv6addr": "IPv6addr", "ocf:heartbeat:Filesystem": "Filesystem",
}

// tuning lists the parameters of those agents that only tune the OCF implementation.
var tuning = []string{"arp_interval", "arp_count", "arp_count_refresh", "arp_bg", "arp_sender", "flush_routes", "fast_stop", "statusfile_prefix"}

// resource converts a member of a group. It omits one that Haven cannot run.
func (c *converter) resource(p *primitive) config.Resource {
	r := config.Resource{
		Name:           p.id,
		Agent:          p.agent,
		Params:         p.params.rest(),
		OnFailure:      config.FailRestart,
		FailureLimit:   config.DefaultFailureLimit,
		FailureTimeout: config.DefaultFailureTimeout,
	}
	c.operations(p, &r)
	c.failures(p, &r)

	switch class, name, _ := strings.Cut(p.agent, ":"); {
	case p.isDatabase():
		c.database(p, &r)
	case p.promotable():
		c.drbd(p, &r)
	case class == "ocf":
		c.ocf(p, &r)
	case class == "heartbeat": // its parameters are numbered
		r.Agent = name
		for n := 1; r.Params[strconv.Itoa(n)] != ""; n++ {
			key := strconv.Itoa(n)
			r.Args = append(r.Args, r.Params[key])
			delete(r.Params, key)
		}
		c.dropParams(p, &r)
	case class == "service":
		r.Agent = "systemd:" + name // systemd also runs init scripts
		c.dropParams(p, &r)
	case class == "systemd" || class == "lsb":
		c.dropParams(p, &r)
	default:
		c.leave(p, "Haven has no agents of class "+class, "start the service by a systemd unit, and name that in a group's line")
		return r
	}

	if err := c.inspect(&r); err != nil {
		c.leave(p, err.Error(), "add what replaces it to the group's line")
		return r
	}
	if _, address := r.ServiceAddress(); address && !strings.HasPrefix(r.Agent, "ocf:") {
		// The kernel adds an address at once, and tells Haven when it is gone.
		r.StartTimeout = 0
		r.StopTimeout = 0
		r.MonitorInterval = 0
		r.MonitorTimeout = 0
	}
	return r
}

// inspect records whether the resource is storage or a database, and validates it with its agent.
// A missing agent is not an error, because it may be installed later.
func (c *converter) inspect(r *config.Resource) error {
	r.Exclusive = agents.IsStorage(r.Agent)
	found, err := c.agents.Find(r.Agent)
	if errors.Is(err, agents.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	m := found.Agent.Metadata(*r)
	r.Exclusive = (r.Exclusive || m.Exclusive) && !m.Shareable
	r.Replication = m.Replication
	return found.Agent.Check(*r)
}

func (c *converter) dropParams(p *primitive, r *config.Resource) {
	for _, name := range slices.Sorted(maps.Keys(r.Params)) {
		c.lose(cmp.Or(p.params.find(name), p.element), fmt.Sprintf("parameter %s of %s: %s does not take it", name, p.id, r.Agent),
			"see whether the service needs it in its own configuration")
	}
	r.Params = nil
}

func (c *converter) drbd(p *primitive, r *config.Resource) {
	r.Agent = "drbddisk"
	r.Args = []string{r.Params["drbd_resource"]}
	if r.Params["drbdconf"] == "/etc/drbd.conf" {
		delete(r.Params, "drbdconf")
	}
	delete(r.Params, "drbd_resource")
	c.dropParams(p, r)
	c.warn(p.element, fmt.Sprintf("%s becomes drbddisk, which promotes and demotes, and leaves the Secondary to DRBD", p.id),
		"on its nodes: systemctl enable drbd, and Haven's handlers in place of crm-fence-peer.sh and crm-unfence-peer.sh (/usr/share/doc/haven/how-to/drbd.md)")
}

// ocf chooses the native agent if that understands all parameters. Otherwise the OCF agent stays, under its old instance name.
func (c *converter) ocf(p *primitive, r *config.Resource) {
	found, err := c.agents.Find(r.Agent)
	if err == nil && found.Kind == agents.Native {
		return
	}
	if err == nil && found.Agent.Check(*r) == nil {
		// Pacemaker passes on any parameter, but Haven refuses those that the agent does not declare.
		var unknown *agents.UnknownParameterError
		for errors.As(agents.Validate(found.Agent, *r), &unknown) {
			c.lose(cmp.Or(p.params.find(unknown.Name), p.element), fmt.Sprintf("parameter %s of %s: %v", unknown.Name, p.id, unknown),
				"see whether another parameter was meant")
			delete(r.Params, unknown.Name)
		}
	}
	replaced := c.native(p, r)
	if !replaced {
		r.Params[agents.InstanceParameter] = p.id
	}
}

// native gives the resource Haven's own agent, if there is one that accepts it.
func (c *converter) native(p *primitive, r *config.Resource) bool {
	native := *r
	native.Agent = natives[p.agent]
	native.Params = maps.Clone(r.Params)
	gone := slices.DeleteFunc(slices.Clone(tuning), func(name string) bool { return r.Params[name] == "" })
	maps.DeleteFunc(native.Params, func(name, _ string) bool { return slices.Contains(gone, name) })
	if native.Params["force_unmount"] == "safe" { // the native agent never kills in another way
		native.Params["force_unmount"] = "true"
	}
	if native.Agent == "" || c.inspect(&native) != nil {
		return false
	}
	if len(gone) > 0 {
		c.warn(p.element, fmt.Sprintf("%s gets Haven's own %s, which works without %s", p.id, native.Agent, phrase.And(gone)), "")
	}
	*r = native
	return true
}

// reactions maps on-fail to on_failure.
var reactions = map[string]config.OnFailure{
	"":        config.FailRestart,
	"restart": config.FailRestart,
	"stop":    config.FailStop,
	"ignore":  config.FailIgnore,
	"block":   config.FailBlock,
	"fence":   config.FailFence,
}

// operation is an <op> with its settings, wherever they are written.
type operation struct {
	*element
	inherited settings
}

// setting returns the element and the attribute that have a setting of the operation.
func (o operation) setting(name string) (*element, string) {
	if pair := o.inherited.find(name); o.get(name) == "" {
		return pair, "value"
	}
	return o.element, name
}

func (o operation) value(name string) string {
	e, attr := o.setting(name)
	return e.get(attr)
}

// operation returns the primitive's first enabled operation of that name. A monitor must be recurring,
// and be for the active role. If there is none, the result has only the defaults.
func (c *converter) operation(p *primitive, name string) operation {
	defaults := c.cib.first("op_defaults").settings("meta_attributes")
	for _, e := range p.ops {
		if e.get("name") != name || !yes(e.get("enabled"), true) {
			continue
		}
		role := cmp.Or(e.get("role"), "Started")
		interval := c.span(e, "interval")
		forActiveRole := isPromoted(role) == p.promotable() && role != "Stopped"
		if name != "monitor" || (interval > 0 && forActiveRole) {
			return operation{e, slices.Concat(e.settings("meta_attributes"), defaults)}
		}
	}
	return operation{inherited: defaults}
}

func (c *converter) timeout(o operation) time.Duration {
	return cmp.Or(c.span(o.setting("timeout")), c.span(c.options.find("default-action-timeout"), "value"))
}

// operations sets the timeouts and the monitor. Where Pacemaker had its default of 20 s, Haven's applies, which is no shorter.
func (c *converter) operations(p *primitive, r *config.Resource) {
	start := c.operation(p, "start")
	stop := c.operation(p, "stop")
	monitor := c.operation(p, "monitor")
	if p.promotable() {
		start.settle()
		stop.settle()
		start = c.operation(p, "promote")
		stop = c.operation(p, "demote")
	}

	r.StartTimeout = c.timeout(start)
	r.StopTimeout = c.timeout(stop)
	r.MonitorInterval = c.span(monitor.element, "interval")
	r.MonitorTimeout = c.timeout(monitor)
	level := cmp.Or(monitor.settings("instance_attributes").get("OCF_CHECK_LEVEL"), monitor.value("OCF_CHECK_LEVEL"))
	if score(level) > 0 {
		r.Params["OCF_CHECK_LEVEL"] = level
	}
	if monitor.element == nil {
		c.unmonitored = append(c.unmonitored, p.id)
	}
	r.OnFailure = c.onFailure(p, start, stop, monitor)

	for _, e := range p.ops {
		isPlainMonitor := e.get("name") == "monitor" && !p.promotable()
		switch {
		case e == start.element || e == stop.element || e == monitor.element:
		case isPlainMonitor && yes(e.get("enabled"), true) && c.span(e, "interval") > 0:
			c.lose(e, fmt.Sprintf("a further monitor of %s", p.id), "a resource has one monitor; give it a check for a deeper test")
		default: // Haven never calls it
			e.settle()
		}
	}
}

// onFailure returns the reaction to a failed monitor. Those to a failed start and stop are fixed in Haven.
func (c *converter) onFailure(p *primitive, start, stop, monitor operation) config.OnFailure {
	differs := func(o operation, usual, instead string) {
		if reaction := o.value("on-fail"); reaction != "" && reaction != usual {
			c.warn(cmp.Or(o.element, p.element), fmt.Sprintf("on-fail=%s of %s: in Haven %s", reaction, p.id, instead), "")
		}
	}
	differs(start, "restart", "a failed start moves the group")
	if c.fences() {
		differs(stop, "fence", "a failed stop fences the node")
	} else {
		differs(stop, "block", "a failed stop blocks the group")
	}
	reaction, same := reactions[monitor.value("on-fail")]
	if !same || reaction == config.FailFence && !c.fences() {
		differs(monitor, "", "a failure moves the group")
		return config.FailMove
	}
	return reaction
}

// failures sets how often a resource may fail on a node. Pacemaker's default, no limit, is not kept.
func (c *converter) failures(p *primitive, r *config.Resource) {
	limit := p.meta.find("migration-threshold")
	timeout := p.meta.find("failure-timeout")
	if limit != nil || timeout != nil {
		r.FailureTimeout = c.span(timeout, "value")
	}
	if limit == nil {
		c.warn(c.cib.first("resources"), "Pacemaker restarts a resource without a migration-threshold in place for ever; Haven moves its group "+
			"at the third failure, and without a failure-timeout forgets failures after 10 minutes",
			"set failure_limit and failure_timeout if you want otherwise")
		return
	}
	r.FailureLimit = score(limit.get("value"))
	if r.FailureLimit < 1 {
		r.FailureLimit = infinity
	}
}
