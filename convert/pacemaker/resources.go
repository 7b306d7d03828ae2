package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// use is what a primitive becomes.
type use int

const (
	omitted       use = iota
	asGroupMember     // a resource of a group
	asSensor          // a check in place of the node attribute that the primitive sets
	asFenceDevice     // a fence device
)

// primitive is a resource of Pacemaker, with all that it inherits.
type primitive struct {
	*element
	id     string
	agent  string   // class:provider:type, or class:type
	group  *element // the enclosing group, if any
	clone  *element // likewise
	meta   settings
	params settings
	ops    []*element

	use        use
	resource   config.Resource
	word       string         // the resource in a group's line
	scores     map[string]int // of its location constraints, by node
	havenGroup *havenGroup    // nil if the primitive is in no group
	lost       bool           // Pacemaker may run the primitive, but Haven will not
	checked    bool           // a check replaces the primitive
}

// displayID returns the id by which an operator knows the primitive.
func (p *primitive) displayID() string { return cmp.Or(p.group, p.element).get("id") }

// agentType returns the agent's name without class and provider.
func (p *primitive) agentType() string { return p.agent[strings.LastIndexByte(p.agent, ':')+1:] }

// unit returns the agent without its class.
func (p *primitive) unit() string { return p.agent[strings.IndexByte(p.agent, ':')+1:] }

func (p *primitive) isOCF() bool { return strings.HasPrefix(p.agent, "ocf:") }

func (p *primitive) isSensor() bool {
	return p.isOCF() && slices.Contains([]string{"ping", "pingd", "ethmonitor"}, p.agentType())
}

func (p *primitive) isBannedFrom(node string) bool { return p.scores[node] < 0 }

// isDisabled reports whether an operator has stopped the primitive. A stopped group or clone stops all its members.
func (p *primitive) isDisabled() bool {
	stopped := func(meta settings) bool {
		role := meta.find("target-role").choice("value", "Started", "Stopped", "Promoted", "Unpromoted", "Master", "Slave", "default", "#default")
		return role == "Stopped" || p.isPromotable() && isUnpromoted(role)
	}
	return stopped(p.meta) || stopped(p.group.settings("meta_attributes")) || stopped(p.clone.settings("meta_attributes"))
}

// readResources reads all primitives, and decides what becomes of each.
func (c *converter) readResources() {
	all := c.cib.first("resources")
	c.walk(all, primitive{meta: c.cib.first("rsc_defaults").settings("meta_attributes")})
	for _, e := range all.peek("bundle") {
		c.dropElement(e, fmt.Sprintf("%s: Haven has no bundles", e), "run the container by a systemd unit in a group's line")
		c.Errors = append(c.Errors, e.refusal("it is a main resource"))
	}
	for _, e := range all.peek("template") {
		if len(c.byID[e.get("id")]) == 0 {
			e.consume()
		}
	}
	for _, tag := range c.cib.first("tags").all("tag") {
		var tagged []*primitive
		for _, ref := range tag.all("obj_ref") {
			tagged = append(tagged, c.lookupSide(ref, ref.get("id"), "").primitives...)
		}
		c.byID[tag.get("id")] = slices.DeleteFunc(slices.Clone(c.primitives), func(p *primitive) bool {
			return !slices.Contains(tagged, p)
		})
	}
	c.cib.first("op_defaults").settings("meta_attributes")
	c.cib.first("alerts") // so that each is reported by itself
	for _, p := range c.primitives {
		c.classify(p)
	}
}

// walk reads the resources in an element. They inherit the settings of parent.
func (c *converter) walk(in *element, parent primitive) {
	for _, e := range in.all("primitive", "group", "clone", "master") {
		p := parent
		before := len(c.primitives)
		p.meta = slices.Concat(e.settings("meta_attributes"), parent.meta)
		p.params = slices.Concat(e.settings("instance_attributes"), parent.params)
		switch e.kind {
		case "primitive":
			c.readPrimitive(e, &p)
		case "group":
			p.group = e
			c.walk(e, p)
		default:
			p.clone = e
			c.walk(e, p)
		}
		c.byID[e.get("id")] = slices.Clone(c.primitives[before:])
	}
}

// metaAmongParams lists the meta attributes that old tools wrote among the parameters, where Pacemaker also looks for them.
var metaAmongParams = strings.Fields(`target-role is-managed resource-stickiness migration-threshold
	clone-max clone-node-max master-max master-node-max`)

func (c *converter) readPrimitive(e *element, p *primitive) {
	p.element = e
	p.id = e.get("id")
	p.scores = map[string]int{}
	p.ops = e.first("operations").all("op")
	kind := e
	for _, t := range c.cib.first("resources").peek("template") {
		if id := t.get("id"); id == e.get("template") {
			kind = t
			t.consumed = true
			c.byID[id] = append(c.byID[id], p)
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

	p.params = slices.DeleteFunc(p.params, func(pair *element) bool {
		meta := slices.Contains(metaAmongParams, pair.attrs["name"])
		if meta {
			p.meta = append(p.meta, pair)
		}
		return meta
	})
	c.primitives = append(c.primitives, p)
	c.byWord[p.id] = append(c.byWord[p.id], p)
	c.byUnit[p.unit()] = append(c.byUnit[p.unit()], p)
}

// classify decides what a primitive becomes.
func (c *converter) classify(p *primitive) {
	switch {
	case p.isDisabled():
		c.omit(p, "it is disabled, and Haven would start it",
			"to keep the resource, remove its target-role in a copy of the CIB, convert that copy, and then use haven resource stop")
	case strings.HasPrefix(p.agent, "stonith:"):
		p.use = asFenceDevice
	case p.isSensor():
		p.use = asSensor
	case slices.ContainsFunc(p.peek("instance_attributes"), (*element).hasRule):
		c.lose(p, "its parameters depend on a rule", "give it the same parameters on all nodes; a virtual IP needs no nic")
	case p.isPromotable():
		c.classifyPromotable(p)
	case p.clone != nil:
		c.classifyClone(p)
	default:
		p.use = asGroupMember
	}
	if p.clone != nil {
		p.meta.find(cloneSettings...)
	}
}

// omit excludes a primitive from the conversion, and reports that.
func (c *converter) omit(p *primitive, reason, fix string) {
	p.use = omitted
	c.dropElement(p.element, fmt.Sprintf("resource %s (%s): %s", p.id, p.agent, reason), fix)
	p.consumeAll()
}

// lose omits a primitive that Pacemaker may be running as a service.
func (c *converter) lose(p *primitive, reason, fix string) {
	c.omit(p, reason, fix)
	p.lost = true
}

// refuseLosses fails the conversion for each lost primitive without which the result would be of no use.
func (c *converter) refuseLosses() {
	hasService := slices.ContainsFunc(c.Cluster.Groups, func(g config.Group) bool { return g.HasService() })
	for _, p := range c.primitives {
		needed := slices.IndexFunc(c.relations, func(t relation) bool { return t.base == p && t.score > 0 && t.dependent.havenGroup != nil })
		servesPacemaker := strings.HasPrefix(p.agent, "ocf:pacemaker:") && !p.isPromotable()
		// Such a clone keeps running on each node, and needs no failover.
		isPlainClone := p.clone != nil && !p.isPromotable() && !agents.IsStorage(p.agent) && !config.IsAddressAgent(p.agentType())
		switch {
		case !p.lost || p.agentType() == "ClusterMon":
		case needed >= 0:
			c.Errors = append(c.Errors, p.refusal(c.relations[needed].dependent.id+" depends on it"))
		case servesPacemaker || isPlainClone && hasService:
		default:
			c.Errors = append(c.Errors, p.refusal("it is a main resource"))
		}
	}
}

// refusal returns the error for a resource that has been reported as not converted.
func (e *element) refusal(why string) problem.Problem {
	return problem.Problem{Place: e.Place, Headline: fmt.Sprintf("%s is not converted, but %s", e, why),
		Fix: "change it in a copy of the CIB, or delete it there to convert the rest"}
}

// consumeAll consumes the primitive with its parameters, and the settings of its clone.
func (p *primitive) consumeAll() {
	for _, e := range slices.Concat([]*element{p.element}, p.params, p.clone.peek("meta_attributes")) {
		e.consume()
	}
	p.consumeRuntimeSettings()
}

// consumeRuntimeSettings consumes the settings for placing and running a primitive. They do not apply to a primitive
// that Haven does not run in a group.
func (p *primitive) consumeRuntimeSettings() {
	for _, e := range p.ops {
		e.consume()
	}
	p.meta.find("resource-stickiness", "migration-threshold", "failure-timeout", "priority", "requires")
}

// primitivesUsedAs returns the primitives that have this use.
func (c *converter) primitivesUsedAs(u use) []*primitive {
	return slices.DeleteFunc(slices.Clone(c.primitives), func(p *primitive) bool { return p.use != u })
}
