package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
)

const oneWriter = "Haven gives storage to one node at a time: put it into a group, and export it by NFS"

// clone classifies a primitive that Pacemaker runs on several nodes.
func (c *converter) clone(p *primitive) {
	instances := score(cmp.Or(p.meta.get("clone-max"), "INFINITY"))
	switch fstype := p.params.get("fstype"); {
	case instances == 1 || c.follows(p):
		p.use = inLine
	case slices.Contains([]string{"controld", "clvm", "clvmd", "lvmlockd", "o2cb", "cmirrord"}, p.name()) || fstype == "gfs2" || fstype == "ocfs2":
		c.leave(p, "it needs Corosync's lock manager", oneWriter)
	case strings.HasPrefix(p.name(), "IPaddr"):
		c.leave(p, "an address is on one node at a time", "put it into a group, with a director if the nodes are to share the load")
	case instances < len(c.runners()) || yes(p.meta.get("globally-unique"), false):
		c.leave(p, "Haven does not count or number the instances of a clone", "write a group for each instance, and keep them apart")
	default:
		p.use = everywhere
	}
}

// promotable classifies a primitive with two roles. It counts as running where it is promoted.
func (c *converter) promotable(p *primitive) {
	switch {
	case p.promotions() > 1:
		c.leave(p, "it is promoted on several nodes at once", oneWriter)
	case p.name() == "drbd" || p.isDatabase():
		p.use = inLine
	default:
		c.leave(p, "Haven promotes only DRBD, PostgreSQL, MariaDB, MySQL and Redis", "let it replicate by itself, and give the group of its address "+
			"a strict need for a check that passes only on the primary; or keep its data on drbddisk")
	}
}

func (p *primitive) promotable() bool {
	return p.clone != nil && (p.clone.kind != "clone" || yes(p.meta.get("promotable"), false))
}

func (p *primitive) promotions() int {
	return score(cmp.Or(p.meta.get("promoted-max", "master-max"), "1"))
}

func isPromoted(role string) bool { return role == "Master" || role == "Promoted" }

// follows reports whether a clone must be colocated with something that runs on one node. It then
// has one instance.
func (c *converter) follows(p *primitive) bool {
	for _, e := range c.cib.first("constraints").peek("rsc_colocation") {
		if score(e.attrs["score"]) != infinity || !slices.Contains(c.named[e.attrs["rsc"]], p) {
			continue
		}
		for _, with := range c.named[e.attrs["with-rsc"]] {
			if with.clone == nil {
				return true
			}
			if with.promotable() && with.promotions() == 1 && isPromoted(e.attrs["with-rsc-role"]) {
				return true
			}
		}
	}
	return false
}

// instances returns one group per node for each cloned OCF agent. A check can keep only units running.
func (c *converter) instances() (lines []*line) {
	for _, p := range c.with(everywhere) {
		if !p.isOCF() {
			continue
		}
		r := c.resource(p)
		if p.use != leftOut && r.Exclusive {
			c.leave(p, "it is storage on several nodes at once", oneWriter)
		}
		if p.use == leftOut {
			continue
		}
		p.checked = true
		p.settleRunning()
		c.warn(p.element, fmt.Sprintf("the clone of %s becomes a group for each node, which haven status reports as down while that node is away", p.id),
			"better: start the service by a systemd unit, and need a [checks.NAME] with that unit and everywhere = true")
		for _, node := range c.runners() {
			l := &line{members: []*primitive{p}}
			l.Name = p.id + "-" + node
			l.Nodes = []string{node}
			l.Preferred = 1
			l.Resources = []config.Resource{r}
			l.Text = l.text()
			lines = append(lines, l)
		}
	}
	return lines
}

// needClone converts a constraint between a group and a clone to a need.
func (c *converter) needClone(t relation) {
	p, l := t.base, t.top.line
	s := config.ServiceCheck{Name: config.SanitizeName(p.id), HealthCheck: c.probing(p)}
	if p.isOCF() {
		s.Type = config.CheckExec
		s.Convention = config.ConventionPlain
		s.User = "root"
		s.Command = p.monitorCommand()
		s.Timeout = min(max(c.timeout(c.operation(p, "monitor")), agents.ScriptTiming.Monitor), config.MaxCheckTimeout)
	} else {
		s.Type = config.CheckUnit
		s.Subject = p.unit()
		s.Everywhere = p.unit()
		c.warn(p.element, fmt.Sprintf("Haven keeps the unit %s running on the nodes of the groups that need it, however often it fails, "+
			"and does not stop it on a node in standby", p.unit()), "")
	}
	l.need(config.Need{Check: c.add(p, s), Strict: t.isMandatoryColocation()})

	colocated := slices.ContainsFunc(c.relations, func(o relation) bool {
		return o.isMandatoryColocation() && o.base == p && o.top.line == l
	})
	if !colocated {
		c.warn(t.element, fmt.Sprintf("%s becomes a need: group %s leaves a node where %s fails, if there is a better one", t.element, l.Name, p.id), "")
	}
}

// monitorCommand returns the command that asks an OCF agent whether its resource runs.
func (p *primitive) monitorCommand() []string {
	command := []string{"/usr/bin/env", "OCF_ROOT=/usr/lib/ocf", agents.InstanceParameter + "=" + p.id}
	params := p.params.rest()
	for _, name := range slices.Sorted(maps.Keys(params)) {
		command = append(command, "OCF_RESKEY_"+name+"="+params[name])
	}
	return append(command, "/usr/lib/ocf/resource.d/"+strings.ReplaceAll(p.unit(), ":", "/"), "monitor")
}

// unusedChecks reports the clones that no group needs. Haven would run such a check nowhere.
func (c *converter) unusedChecks() {
	for _, p := range c.primitives {
		switch {
		case p.checked:
		case p.use == sensor:
			c.leave(p, "no location rule asks for its attribute", "if a group is to follow it, let that need a [checks.NAME]")
		case p.use == everywhere:
			c.leave(p, "no group needs it, so systemd can keep it running", "on each node: systemctl enable --now "+p.unit())
		}
	}
}
