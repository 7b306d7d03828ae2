package pacemaker

import (
	"fmt"
	"slices"
	"strings"
)

const (
	howTo            = "/usr/share/doc/haven/how-to/"
	fixSharedStorage = "put it in a group and export it over NFS: Haven gives storage to one node at a time"
)

// classifyClone classifies a primitive that Pacemaker runs on several nodes.
func (c *converter) classifyClone(p *primitive) {
	instances := p.meta.score(infinity, "clone-max")
	switch fstype := p.params.get("fstype"); {
	case instances == 1 || c.isColocatedWithSingleton(p):
		p.use = asGroupMember
	case slices.Contains([]string{"controld", "clvm", "clvmd", "lvmlockd", "o2cb", "cmirrord"}, p.agentType()) || fstype == "gfs2" || fstype == "ocfs2":
		c.lose(p, "it needs Corosync's lock manager", fixSharedStorage)
	case strings.HasPrefix(p.agentType(), "IPaddr"):
		c.lose(p, "a virtual IP runs on one node at a time",
			"put it in a group, with a director if the nodes should share the load")
	case p.agentType() == "Filesystem" || strings.HasPrefix(p.agentType(), "LVM"):
		c.lose(p, "it is storage that is active on several nodes at once", fixSharedStorage)
	default:
		c.lose(p, "Haven has no clones", "put the service's systemd unit into the line of each group that needs it, and set "+
			"everywhere = true, as in "+howTo+"haproxy.md")
	}
}

// databaseHowTos names the page that sets up a database, by the type of its promotable agent.
var databaseHowTos = map[string]string{
	"pgsql":   "postgresql.md",
	"pgsqlms": "postgresql.md",
	"mysql":   "mariadb.md",
	"mariadb": "mariadb.md",
	"redis":   "redis.md",
	"valkey":  "redis.md",
}

// classifyPromotable classifies a primitive with two roles. The primitive counts as running where it is promoted.
func (c *converter) classifyPromotable(p *primitive) {
	switch {
	case p.promotedMax() > 1:
		c.lose(p, "it is promoted on several nodes at once", fixSharedStorage)
	case p.agentType() == "drbd":
		p.use = asGroupMember
	case databaseHowTos[p.agentType()] != "":
		c.lose(p, "a promotable database is not converted",
			"run its servers in their systemd units, and set it up with its virtual IP as in "+howTo+databaseHowTos[p.agentType()])
	default:
		c.lose(p, "only a promotable DRBD is converted",
			"set up replication outside Haven, and give the virtual IP's group a strict check that passes only on the primary; or keep its data on drbddisk")
	}
}

func (p *primitive) isPromotable() bool {
	return p.clone != nil && (p.clone.kind != "clone" || p.meta.flag(false, "promotable"))
}

func (p *primitive) promotedMax() int {
	return p.meta.score(1, "promoted-max", "master-max")
}

func isPromoted(role string) bool {
	return strings.EqualFold(role, "Master") || strings.EqualFold(role, "Promoted")
}

func isUnpromoted(role string) bool {
	return strings.EqualFold(role, "Slave") || strings.EqualFold(role, "Unpromoted")
}

// isColocatedWithSingleton reports whether a clone must be colocated with something that runs on one node. Such a clone
// has one instance.
func (c *converter) isColocatedWithSingleton(p *primitive) bool {
	for _, e := range c.cib.first("constraints").peek("rsc_colocation") {
		if e.score("score", 0) != infinity || !slices.Contains(c.byID[e.attrs["rsc"]], p) {
			continue
		}
		for _, with := range c.byID[e.attrs["with-rsc"]] {
			if with.clone == nil {
				return true
			}
			if with.isPromotable() && with.promotedMax() == 1 && isPromoted(e.attrs["with-rsc-role"]) {
				return true
			}
		}
	}
	return false
}

// finishSensors reports what a check cannot replace.
func (c *converter) finishSensors() {
	for _, p := range c.primitives {
		if p.checked && slices.ContainsFunc(c.groups, func(l *havenGroup) bool { return slices.ContainsFunc(l.Nodes, p.isBannedFrom) }) {
			c.reportUnsupported(p.element, fmt.Sprintf("the locations of %s: a check runs on all nodes of the groups that need it", p.id),
				"restrict those groups with nodes = […]")
		}
		if p.use == asSensor && !p.checked {
			c.omit(p, "no location rule uses its attribute", "if a group should run only where this test passes, add a [checks.NAME] to that group's needs")
		}
	}
}
