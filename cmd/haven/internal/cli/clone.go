package cli

import (
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// A Clone is a systemd unit that Haven keeps running on every node. It is a resource with everywhere = true, which the
// status has only as a check.
type Clone struct {
	Name   string // of the check
	Unit   string
	Checks []api.CheckStatus // one for each node
}

// Clones returns the clones of a status.
func Clones(s api.Status) (clones []Clone) {
	for _, check := range s.Checks {
		if check.Everywhere == "" {
			continue
		}
		i := slices.IndexFunc(clones, func(c Clone) bool { return c.Name == check.Name })
		if i < 0 {
			i = len(clones)
			clones = append(clones, Clone{Name: check.Name, Unit: check.Everywhere})
		}
		clones[i].Checks = append(clones[i].Checks, check)
	}
	return clones
}

// FindClone returns the clone of that name, which may have the suffix that pcs adds.
func FindClone(s api.Status, name string) (Clone, bool) {
	for _, c := range Clones(s) {
		if c.Name == name || c.Name+"-clone" == name {
			return c, true
		}
	}
	return Clone{}, false
}

// IsPartOf reports whether the line of a group names the clone.
func (c Clone) IsPartOf(g api.GroupStatus) bool {
	return g.NeedsCheck(c.Name)
}

// Groups returns the names of the groups whose lines name the clone.
func (c Clone) Groups(s api.Status) (names []string) {
	for _, g := range s.Groups {
		if c.IsPartOf(g) {
			names = append(names, g.Name)
		}
	}
	return names
}

// Nodes returns the nodes on which the clone's check has that state.
func (c Clone) Nodes(state api.CheckState) (nodes []string) {
	for _, check := range c.Checks {
		if check.State == state {
			nodes = append(nodes, check.Node)
		}
	}
	return nodes
}

// IsComplete reports whether the clone runs on all its nodes that are online, and not in standby or maintenance.
func (c Clone) IsComplete(s api.Status) bool {
	return !slices.ContainsFunc(c.Checks, func(check api.CheckStatus) bool {
		n, _ := s.FindNode(check.Node)
		return n.State == api.NodeOnline && check.State != api.CheckOK
	})
}

// Summary says where the clone runs and where it does not, as in "running on n1; failing on n2".
func (c Clone) Summary() string {
	var parts []string
	add := func(text string, state api.CheckState) {
		if nodes := c.Nodes(state); len(nodes) > 0 {
			parts = append(parts, text+" on "+phrase.And(nodes))
		}
	}
	add("running", api.CheckOK)
	add("failing", api.CheckFailed)
	add("in an unknown state", api.CheckUnknown)
	return strings.Join(parts, "; ")
}

// String returns the Summary as a sentence.
func (c Clone) String() string { return "clone " + c.Name + " is " + c.Summary() }

// notAGroup returns the error of a command for groups that was given a clone.
func (c Clone) notAGroup() error {
	return Errorf(api.CodeUsage, "%s, and this command applies only to groups: Haven keeps the unit %s running on every node\n"+
		"    fix: to restart the unit on one node after the other: haven resource restart %s; "+
		"to make Haven stop managing the unit: haven resource delete %[3]s", c, c.Unit, phrase.Shell(c.Name))
}
