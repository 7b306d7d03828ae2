package config

import "slices"

// ServiceCheck is one [checks.NAME]: a proof, given again and again, that something
// works on a node. It runs on every node that may own a group which needs it.
//
// It begins as a HealthCheck does, with the node itself (127.0.0.1) as the server.
type ServiceCheck struct {
	Name string `json:"name"`
	HealthCheck

	// Subject is what the types of NodeCheckTypes look at; empty with the others.
	Subject string `json:"subject,omitempty"`
	// Everywhere is the systemd unit that Haven keeps running on all these nodes;
	// empty: it belongs to the machine.
	Everywhere string `json:"everywhere,omitempty"`

	Line int `json:"-"` // where it stands in its file, for messages
}

// Types of checks that look at the node itself. Each has a key of the same name in
// [checks.NAME], which is its Subject.
const (
	CheckUnit      CheckType = "unit"      // a systemd unit is active: mariadb, or with its ending, run-nfs.mount
	CheckProcess   CheckType = "process"   // a program runs: its name as in /proc/PID/comm, or its path
	CheckInterface CheckType = "interface" // a network interface is up and has a carrier
	CheckRoute     CheckType = "route"     // the main table has this route: default, ::/0, or a prefix such as 10.1.0.0/16
	CheckFile      CheckType = "file"      // there is something at this absolute path, whatever is in it
)

// NodeCheckTypes are all of them. A director's check has none of these.
var NodeCheckTypes = []CheckType{CheckUnit, CheckProcess, CheckInterface, CheckRoute, CheckFile}

// Need is a check that a group needs.
type Need struct {
	Check string `json:"check"`
	// Weight 0: a node where the check fails does not own the group while another one
	// could. Else the node only ranks lower, by the sum of the weights of what fails.
	Weight int `json:"weight,omitempty"`
}

// ServiceCheck returns the check of that name.
func (c *Cluster) ServiceCheck(name string) (ServiceCheck, bool) {
	i := slices.IndexFunc(c.Checks, func(s ServiceCheck) bool { return s.Name == name })
	if i < 0 {
		return ServiceCheck{}, false
	}
	return c.Checks[i], true
}

// ChecksOn are the checks that run on a node: those that a group needs which may
// run there.
func (c *Cluster) ChecksOn(node string) []ServiceCheck {
	return slices.DeleteFunc(slices.Clone(c.Checks), func(s ServiceCheck) bool { return !c.RunsCheck(node, s.Name) })
}

// RunsCheck reports whether the named check is one of ChecksOn(node).
func (c *Cluster) RunsCheck(node, check string) bool {
	return slices.ContainsFunc(c.Groups, func(g Group) bool {
		return slices.Contains(g.Nodes, node) && slices.ContainsFunc(g.Needs, func(n Need) bool { return n.Check == check })
	})
}
