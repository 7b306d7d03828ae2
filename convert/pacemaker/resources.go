package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// use is what a primitive becomes.
type use int

const (
	leftOut    use = iota
	inLine         // a resource of a group
	everywhere     // a service on all nodes, and a check of it
	sensor         // a check in place of the node attribute that it sets
	device         // a fence device
)

// primitive is a resource of Pacemaker, with all that it inherits.
type primitive struct {
	*element
	id     string
	agent  string   // class:provider:type, or class:type
	group  *element // the group around it, if any
	clone  *element // likewise
	meta   settings
	params settings
	ops    []*element

	use     use
	line    *line      // if it is in one
	reads   *primitive // the database beside whose replicas it runs, if any
	checked bool       // a check, or a group for each node, stands for it
}

// top returns the id by which an operator knows it.
func (p *primitive) top() string { return cmp.Or(p.group, p.element).get("id") }

// name returns the agent's name without class and provider.
func (p *primitive) name() string { return p.agent[strings.LastIndexByte(p.agent, ':')+1:] }

// unit returns the agent without its class.
func (p *primitive) unit() string { return p.agent[strings.IndexByte(p.agent, ':')+1:] }

func (p *primitive) isOCF() bool { return strings.HasPrefix(p.agent, "ocf:") }

// disabled reports whether an operator has stopped it. A stopped group or clone stops all that is in it.
func (p *primitive) disabled() bool {
	stopped := func(role string) bool {
		role = strings.ToLower(role)
		if role == "stopped" {
			return true
		}
		return p.promotable() && (role == "slave" || role == "unpromoted")
	}
	return stopped(p.meta.get("target-role")) ||
		stopped(p.group.settings("meta_attributes").get("target-role")) ||
		stopped(p.clone.settings("meta_attributes").get("target-role"))
}

// resources reads all primitives, and decides what becomes of each.
func (c *converter) resources() {
	all := c.cib.first("resources")
	c.walk(all, primitive{meta: c.cib.first("rsc_defaults").settings("meta_attributes")})
	for _, e := range all.peek("bundle") {
		c.lose(e, fmt.Sprintf("%s: Haven has no bundles", e), "run the container by a systemd unit, and name that in a group's line")
	}
	for _, e := range all.peek("template") {
		if len(c.named[e.get("id")]) == 0 {
			e.settle()
		}
	}
	for _, tag := range c.cib.first("tags").all("tag") {
		var tagged []*primitive
		for _, ref := range tag.all("obj_ref") {
			tagged = append(tagged, c.named[ref.get("id")]...)
		}
		c.named[tag.get("id")] = slices.DeleteFunc(slices.Clone(c.primitives), func(p *primitive) bool { return !slices.Contains(tagged, p) })
	}
	c.cib.first("op_defaults").settings("meta_attributes")
	c.cib.first("alerts") // so that each is reported by itself
	for _, p := range c.primitives {
		c.classify(p)
	}
}

// walk reads the resources in an element. They inherit the settings of parent.
func (c *converter) walk(in *element, around primitive) {
	for _, e := range in.all("primitive", "group", "clone", "master") {
		p := around
		before := len(c.primitives)
		p.meta = slices.Concat(e.settings("meta_attributes"), around.meta)
		p.params = slices.Concat(e.settings("instance_attributes"), around.params)
		switch e.kind {
		case "primitive":
			c.primitive(e, &p)
		case "group":
			p.group = e
			c.walk(e, p)
		default:
			p.clone = e
			c.walk(e, p)
		}
		c.named[e.get("id")] = slices.Clone(c.primitives[before:])
	}
}

func (c *converter) primitive(e *element, p *primitive) {
	p.element = e
	p.id = e.get("id")
	p.ops = e.first("operations").all("op")
	kind := e
	for _, t := range c.cib.first("resources").peek("template") {
		if id := t.get("id"); id == e.get("template") {
			kind = t
			t.taken = true
			c.named[id] = append(c.named[id], p)
			own := len(e.settings("meta_attributes"))
			p.meta = slices.Insert(p.meta, own, t.settings("meta_attributes")...)
			p.params = append(p.params, t.settings("instance_attributes")...)
			p.ops = append(p.ops, t.first("operations").all("op")...)
		}
	}

	class := kind.get("class")
	provider := kind.get("provider")
	p.agent = class + ":" + kind.get("type")
	if class == "ocf" {
		p.agent = class + ":" + provider + ":" + kind.get("type")
	}

	// Old tools wrote these among the parameters, where Pacemaker also looks for them.
	p.params = slices.DeleteFunc(p.params, func(pair *element) bool {
		meta := slices.Contains([]string{"target-role", "is-managed", "resource-stickiness", "migration-threshold"}, pair.attrs["name"])
		if meta {
			p.meta = append(p.meta, pair)
		}
		return meta
	})
	c.primitives = append(c.primitives, p)
}

// classify decides what a primitive becomes.
func (c *converter) classify(p *primitive) {
	switch {
	case p.disabled():
		c.leave(p, "it is disabled, and Haven would start it", "to keep it, take target-role out of the CIB's copy, convert that, and use haven resource stop")
	case strings.HasPrefix(p.agent, "stonith:"):
		p.use = device
	case p.isOCF() && slices.Contains([]string{"ping", "pingd", "ethmonitor"}, p.name()):
		p.use = sensor
	case p.promotable():
		c.promotable(p)
	case p.clone != nil:
		c.clone(p)
	default:
		p.use = inLine
	}
	if p.clone != nil { // how Pacemaker numbers, starts and informs the instances
		p.meta.find("clone-max", "clone-node-max", "notify", "interleave", "ordered", "globally-unique", "promotable", "master-node-max", "promoted-node-max")
	}
}

// leave excludes a primitive from the conversion, and reports that.
func (c *converter) leave(p *primitive, why, fix string) {
	p.use = leftOut
	c.lose(p.element, fmt.Sprintf("resource %s (%s): %s", p.id, p.agent, why), fix)
	p.settleAll()
}

// settleAll consumes the primitive with its parameters, and the settings of its clone.
func (p *primitive) settleAll() {
	for _, e := range slices.Concat([]*element{p.element}, p.params, p.clone.peek("meta_attributes")) {
		e.settle()
	}
	p.settleRunning()
}

// settleRunning consumes the settings for placing and running a primitive. They do not apply to
// one that Haven does not run in a group.
func (p *primitive) settleRunning() {
	for _, e := range p.ops {
		e.settle()
	}
	p.meta.find("resource-stickiness", "migration-threshold", "failure-timeout", "priority", "requires")
}

// with returns the primitives that have this use.
func (c *converter) with(u use) []*primitive {
	return slices.DeleteFunc(slices.Clone(c.primitives), func(p *primitive) bool { return p.use != u })
}
