package health

import (
	"maps"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

var nodeOutdated = problem.Declare("node-outdated", problem.Kind{
	Meaning: "A member is up, but runs Haven 0.4.0, which cannot work together with the version of this member.",
	Advice:  "Finish [the upgrade](../how-to/upgrade.md#from-040).",
})

// Upgrade is the progress of an upgrade, for people. Members with different versions are no problem, because failover
// works meanwhile.
type Upgrade struct {
	Versions string // such as "0.5.0 on n2 and w1; 0.6.0 on n1"
	NextStep string
}

// UpgradeOf returns the progress of an upgrade. ok is false if none is under way.
func UpgradeOf(s api.Status) (upgrade Upgrade, ok bool) {
	self, _ := s.FindNode(s.Node)
	members := map[string][]string{} // by version
	var different, absent []string
	for _, n := range s.Nodes {
		if version := n.Member.Version; version != "" {
			members[version] = append(members[version], n.Name)
			if version != self.Member.Version {
				different = append(different, n.Name)
			}
		}
		if !n.IsPresent() {
			absent = append(absent, n.Name)
		}
	}

	isBehind := s.ClusterVersion != 0 && s.ClusterVersion < api.NewestVersion
	switch {
	case self.Member.Version == "":
		return Upgrade{}, false
	case len(different) > 0 && (isBehind || slices.ContainsFunc(s.Nodes, runs040)):
		upgrade.NextStep = "install Haven " + self.Member.Version + " on " + phrase.And(different) +
			"; where it is installed already: haven node renew"
	case isBehind && len(absent) > 0:
		upgrade.NextStep = "bring " + phrase.And(absent) + " online with Haven " + self.Member.Version
	case len(different) > 0:
		upgrade.NextStep = "install the same version of Haven on all members"
	default:
		return Upgrade{}, false
	}

	var parts []string
	for _, version := range slices.Sorted(maps.Keys(members)) {
		parts = append(parts, version+" on "+phrase.And(members[version]))
	}
	upgrade.Versions = strings.Join(parts, "; ")
	return upgrade, true
}

// runs040 reports whether a member is up with a version whose messages this one does not read.
func runs040(n api.NodeStatus) bool {
	return n.Member.Alive && !n.IsPresent() && strings.HasPrefix(n.Member.Version, "0.4.")
}

// fixFor040 returns the steps that end an upgrade from version 0.4.0, or "" if no member runs that version. Outside
// maintenance, the package keeps the old daemon running.
func fixFor040(s api.Status) string {
	var outdated []string
	for _, n := range s.Nodes {
		if runs040(n) {
			outdated = append(outdated, n.Name)
		}
	}
	if len(outdated) == 0 {
		return ""
	}
	var prepare string
	if !s.Maintenance && !s.Quorum {
		prepare = "on a node that has quorum: haven node maintenance --all"
	}
	install := "install the new version on " + phrase.And(outdated) + "; where it is installed already: "
	if !s.Maintenance && s.Quorum {
		return install + "systemctl restart havend"
	}
	return lines(prepare, install+"haven node renew", "when all members are online: haven node ready --all")
}

// reportOutdated reports a member for which runs040 holds.
func (a *assessment) reportOutdated(n api.NodeStatus) {
	a.report(problem.Problem{
		Code:     nodeOutdated,
		Level:    problem.Warn,
		Headline: headline("node %s still runs Haven %s", n.Name, n.Member.Version),
		Plural:   "still run Haven 0.4",
		Impact:   "the two versions cannot work together, so no group fails over between them",
		Fix:      fixFor040(a.status),
	})
}
