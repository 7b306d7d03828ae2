package config

import (
	"reflect"
	"slices"
	"strings"
)

// ServiceCheck is a periodic check that something works on a node: one [checks.NAME], or the check of a [resources.NAME]
// with everywhere = true. It runs on every node that may own a group that needs the check.
// If no group needs it, a check with Everywhere runs on all nodes.
//
// Its HealthCheck probes the node itself (127.0.0.1) by default.
type ServiceCheck struct {
	Name string `json:"name"`
	HealthCheck

	// Subject is the unit, process and so on that one of NodeCheckTypes checks; otherwise empty.
	Subject string `json:"subject,omitempty"`
	// Everywhere is the systemd unit that Haven keeps running on all these nodes; empty: none.
	Everywhere string `json:"everywhere,omitempty"`
	// Nodes are the only nodes where the check runs; on the others the check counts as passed. Empty: all.
	Nodes []string `json:"nodes,omitempty"`

	Line int `json:"-"` // line number, for messages
}

// Types of checks that inspect the node itself. The key of the same name in [checks.NAME] sets the
// Subject.
const (
	CheckUnit      CheckType = "unit"      // a systemd unit is active: mariadb, or with its suffix, run-nfs.mount
	CheckProcess   CheckType = "process"   // a program runs: its name as in /proc/PID/comm, or its path
	CheckInterface CheckType = "interface" // a network interface is up and has a carrier
	CheckRoute     CheckType = "route"     // the node has this route: default, ::/0, or a prefix such as 10.1.0.0/16
	CheckFile      CheckType = "file"      // this absolute path exists
	CheckReplica   CheckType = "replica"   // the node has the primary of this group's database, or a close follower
)

// Need is a check that a group needs.
type Need struct {
	Check string `json:"check"`
	// Weight 0 keeps the group off a node where the check fails, as long as another node can run it.
	// Otherwise the node only ranks lower, by the total weight of its failing checks.
	Weight int `json:"weight,omitempty"`
	// Strict keeps the group off a node where the check fails even if the group can then run nowhere. Strict excludes a
	// Weight.
	Strict bool `json:"strict,omitempty"`
}

// EverywhereCheck returns the form in which a Cluster has a resource with Everywhere. Without a check of its own, the
// resource works while its unit is active.
func EverywhereCheck(r *Resource) ServiceCheck {
	unit := strings.TrimPrefix(r.Agent, "systemd:")
	s := ServiceCheck{Name: r.Name, HealthCheck: DefaultCheck(CheckUnit), Subject: unit, Everywhere: unit, Line: r.Line}
	if r.Check != nil {
		s.HealthCheck = r.Check.HealthCheck
		s.Subject = r.Check.Subject
	}
	return s
}

// Resource is the inverse of EverywhereCheck, for a check with Everywhere.
func (s *ServiceCheck) Resource() Resource {
	r := newResource()
	r.Name = s.Name
	r.Agent = s.Everywhere
	r.Everywhere = true
	r.Line = s.Line
	if !reflect.DeepEqual(EverywhereCheck(&r), *s) {
		r.Check = &ResourceCheck{HealthCheck: s.HealthCheck, Subject: s.Subject}
	}
	return r
}

// AppliesTo reports whether Nodes allows the check on that node.
func (s *ServiceCheck) AppliesTo(node string) bool {
	return len(s.Nodes) == 0 || slices.Contains(s.Nodes, node)
}

// BaseWeight returns the weight that a node has by its place in the line, before any check fails.
func (g *Group) BaseWeight(node string) int {
	if g.Preference == 0 {
		return 0
	}
	position := max(slices.Index(g.Nodes, node), 0)
	return g.Preference * min(position, g.Preferred)
}

// ServiceCheck returns the check of that name.
func (c *Cluster) ServiceCheck(name string) (ServiceCheck, bool) {
	for i := range c.Checks {
		if c.Checks[i].Name == name {
			return c.Checks[i], true
		}
	}
	return ServiceCheck{}, false
}

// ChecksOn returns the checks that run on a node.
func (c *Cluster) ChecksOn(node string) []ServiceCheck {
	runs := c.CheckFilter(node)
	return slices.DeleteFunc(slices.Clone(c.Checks), func(s ServiceCheck) bool { return !runs(&s) })
}

// RunsCheck reports whether the named check is one of ChecksOn(node). It reads all groups.
func (c *Cluster) RunsCheck(node, check string) bool {
	s, _ := c.ServiceCheck(check)
	return c.CheckFilter(node)(&s)
}

// CheckFilter returns a test for whether a check runs on a node. That is so if one of the node's groups needs the check.
// A service for all nodes that no group needs runs on every node but a witness.
func (c *Cluster) CheckFilter(node string) func(*ServiceCheck) bool {
	neededHere := map[string]bool{} // has a key for each check that any group needs
	for i := range c.Groups {
		g := &c.Groups[i]
		for _, need := range g.Needs {
			neededHere[need.Check] = neededHere[need.Check] || slices.Contains(g.Nodes, node)
		}
	}
	n, isMember := c.Node(node)
	return func(s *ServiceCheck) bool {
		here, isNeeded := neededHere[s.Name]
		isForAllNodes := s.Everywhere != "" && !isNeeded && isMember && !n.Witness
		return s.AppliesTo(node) && (here || isForAllNodes)
	}
}

// MaxNeedWeight is the largest weight of a need or of apart, and the largest preference.
const MaxNeedWeight = 1000
