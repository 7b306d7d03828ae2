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

// nativeAgents maps OCF agents to Haven's own. These have the same names for the parameters that they understand.
var nativeAgents = map[string]string{
	"ocf:heartbeat:IPaddr2":    "IPaddr2",
	"ocf:heartbeat:IPaddr":     "IPaddr2",
	"ocf:heartbeat:IPv6addr":   "IPv6addr",
	"ocf:heartbeat:Filesystem": "Filesystem",
}

// tuningParams lists the parameters of those agents that only tune the OCF implementation.
var tuningParams = []string{"arp_interval", "arp_count", "arp_count_refresh", "arp_bg", "arp_sender", "flush_routes",
	"fast_stop", "statusfile_prefix"}

// convertResource converts a member of a group. It omits one that Haven cannot run.
func (c *converter) convertResource(p *primitive) config.Resource {
	r := config.Resource{
		Name:           p.id,
		Agent:          p.agent,
		Params:         p.params.toMap(),
		OnFailure:      config.FailRestart,
		FailureLimit:   config.DefaultFailureLimit,
		FailureTimeout: config.DefaultFailureTimeout,
	}
	c.convertOperations(p, &r)
	c.convertFailureLimit(p, &r)

	switch class, name, _ := strings.Cut(p.agent, ":"); {
	case p.isDatabase():
		c.convertDatabase(p, &r)
	case p.isPromotable():
		c.convertDRBD(p, &r)
	case class == "ocf":
		c.convertOCF(p, &r)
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
		c.omit(p, "Haven has no agents of class "+class,
			"run the service as a systemd unit, and add that unit to a group's line")
		return r
	}

	if err := c.validateResource(&r); err != nil {
		c.omit(p, err.Error(), "add its replacement to the group's line")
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

// validateResource records whether the resource is storage or a database, and validates it with its agent.
// A missing agent is not an error, because it may be installed later.
func (c *converter) validateResource(r *config.Resource) error {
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
		c.dropElement(cmp.Or(p.params.find(name), p.element),
			fmt.Sprintf("parameter %s of %s: %s does not support it", name, p.id, r.Agent),
			"check whether the service needs it in its own configuration")
	}
	r.Params = nil
}

func (c *converter) convertDRBD(p *primitive, r *config.Resource) {
	r.Agent = "drbddisk"
	r.Args = []string{r.Params["drbd_resource"]}
	if r.Params["drbdconf"] == "/etc/drbd.conf" {
		delete(r.Params, "drbdconf")
	}
	delete(r.Params, "drbd_resource")
	c.dropParams(p, r)
	c.warn(p.element, fmt.Sprintf("%s becomes drbddisk, which promotes and demotes, and keeps the Secondary up", p.id),
		"on its nodes, replace crm-fence-peer.sh and crm-unfence-peer.sh with Haven's handlers (/usr/share/doc/haven/reference/drbd.md)")
}

// convertOCF chooses the native agent if that understands all parameters. Otherwise the OCF agent stays,
// under its old instance name.
func (c *converter) convertOCF(p *primitive, r *config.Resource) {
	found, err := c.agents.Find(r.Agent)
	if err == nil && found.Kind == agents.Native {
		return
	}
	if err == nil && found.Agent.Check(*r) == nil {
		// Pacemaker passes on any parameter, but Haven refuses those that the agent does not declare.
		var unknown *agents.UnknownParameterError
		for errors.As(agents.Validate(found.Agent, *r), &unknown) {
			c.dropElement(cmp.Or(p.params.find(unknown.Name), p.element),
				fmt.Sprintf("parameter %s of %s: %v", unknown.Name, p.id, unknown),
				"check whether another parameter was meant")
			delete(r.Params, unknown.Name)
		}
	}
	replaced := c.tryNativeAgent(p, r)
	if !replaced {
		r.Params[agents.InstanceParameter] = p.id
	}
}

// tryNativeAgent gives the resource Haven's own agent, if there is one that accepts it.
func (c *converter) tryNativeAgent(p *primitive, r *config.Resource) bool {
	native := *r
	native.Agent = nativeAgents[p.agent]
	native.Params = maps.Clone(r.Params)
	dropped := slices.DeleteFunc(slices.Clone(tuningParams), func(name string) bool { return r.Params[name] == "" })
	maps.DeleteFunc(native.Params, func(name, _ string) bool { return slices.Contains(dropped, name) })
	if native.Params["force_unmount"] == "safe" { // the native agent never kills in another way
		native.Params["force_unmount"] = "true"
	}
	if native.Agent == "" || c.validateResource(&native) != nil {
		return false
	}
	if len(dropped) > 0 {
		c.warn(p.element, fmt.Sprintf("%s uses Haven's built-in %s, which does not need %s", p.id, native.Agent,
			phrase.And(dropped)), "")
	}
	*r = native
	return true
}

// onFailActions maps on-fail to on_failure.
var onFailActions = map[string]config.OnFailure{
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

// findOperation returns the primitive's first enabled operation of that name. A monitor must be recurring,
// and be for the active role. If there is none, the result has only the defaults.
func (c *converter) findOperation(p *primitive, name string) operation {
	defaults := c.cib.first("op_defaults").settings("meta_attributes")
	for _, e := range p.ops {
		if e.get("name") != name || !parseBool(e.get("enabled"), true) {
			continue
		}
		role := cmp.Or(e.get("role"), "Started")
		interval := c.readDuration(e, "interval")
		forActiveRole := isPromoted(role) == p.isPromotable() && role != "Stopped"
		if name != "monitor" || (interval > 0 && forActiveRole) {
			return operation{e, slices.Concat(e.settings("meta_attributes"), defaults)}
		}
	}
	return operation{inherited: defaults}
}

func (c *converter) timeout(o operation) time.Duration {
	return cmp.Or(c.readDuration(o.setting("timeout")), c.readDuration(c.options.find("default-action-timeout"), "value"))
}

// convertOperations sets the timeouts and the monitor. Where Pacemaker had its default of 20 s, Haven's
// applies, which is no shorter.
func (c *converter) convertOperations(p *primitive, r *config.Resource) {
	start := c.findOperation(p, "start")
	stop := c.findOperation(p, "stop")
	monitor := c.findOperation(p, "monitor")
	if p.isPromotable() {
		start.consume()
		stop.consume()
		start = c.findOperation(p, "promote")
		stop = c.findOperation(p, "demote")
	}

	r.StartTimeout = c.timeout(start)
	r.StopTimeout = c.timeout(stop)
	r.MonitorInterval = c.readDuration(monitor.element, "interval")
	r.MonitorTimeout = c.timeout(monitor)
	level := cmp.Or(monitor.settings("instance_attributes").get("OCF_CHECK_LEVEL"), monitor.value("OCF_CHECK_LEVEL"))
	if parseScore(level) > 0 {
		r.Params["OCF_CHECK_LEVEL"] = level
	}
	if monitor.element == nil {
		c.unmonitored = append(c.unmonitored, p.id)
	}
	r.OnFailure = c.onFailure(p, start, stop, monitor)

	for _, e := range p.ops {
		isPlainMonitor := e.get("name") == "monitor" && !p.isPromotable()
		switch {
		case e == start.element || e == stop.element || e == monitor.element:
		case isPlainMonitor && parseBool(e.get("enabled"), true) && c.readDuration(e, "interval") > 0:
			c.dropElement(e, fmt.Sprintf("an additional monitor operation of %s", p.id),
				"add a check for a deeper test: a resource has only one monitor")
		default: // Haven never calls it
			e.consume()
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
	if c.fencingEnabled() {
		differs(stop, "fence", "a failed stop fences the node")
	} else {
		differs(stop, "block", "a failed stop blocks the group")
	}
	reaction, same := onFailActions[monitor.value("on-fail")]
	if !same || reaction == config.FailFence && !c.fencingEnabled() {
		differs(monitor, "", "a failure moves the group")
		return config.FailMove
	}
	return reaction
}

// convertFailureLimit sets how often a resource may fail on a node. Pacemaker's default, no limit, is not kept.
func (c *converter) convertFailureLimit(p *primitive, r *config.Resource) {
	limit := p.meta.find("migration-threshold")
	timeout := p.meta.find("failure-timeout")
	if limit != nil || timeout != nil {
		r.FailureTimeout = c.readDuration(timeout, "value")
	}
	if limit == nil {
		c.warn(c.cib.first("resources"),
			"Pacemaker restarts a resource without a migration-threshold in place indefinitely; "+
				"Haven moves its group after the third failure, and without a failure-timeout resets fail counts after 10 minutes",
			"set failure_limit and failure_timeout to change this")
		return
	}
	r.FailureLimit = parseScore(limit.get("value"))
	if r.FailureLimit < 1 {
		r.FailureLimit = infinity
	}
}
