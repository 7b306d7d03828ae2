package health

import (
	"haven/cluster/api"
	"haven/problem"
)

var dataRestored = problem.Declare("data-restored", problem.Kind{
	Meaning: "A node was restored from a backup or a snapshot. Its DRBD replica differs from the other one in blocks that DRBD " +
		"has not tracked, so Haven keeps the two disconnected until one of them has been discarded.",
	Advice: "If the problem names the restored node, Haven resyncs that replica as soon as the group runs on the other node. " +
		"Otherwise each replica may have writes that the other lacks: save what you need, and overwrite one with " +
		"`haven drbd resync`. See [snapshots of virtual machines](../how-to/backup.md#snapshots-of-virtual-machines).",
	EndangersFailover: true,
})

// assessMismatches reports storage whose copies are kept apart after a restore.
func (a *assessment) assessMismatches(g api.GroupStatus) {
	for _, m := range g.Mismatches {
		p := problem.Problem{Code: dataRestored, Level: problem.Warn, Resource: m.Resource, Node: m.Restored}
		if m.Restored != "" {
			p.Headline = headline("the data of %s on %s was restored from a backup", g.Name, m.Restored)
			p.Impact = "that node cannot take over until it has had a full resync"
			p.Fix = "wait: the resync begins as soon as " + g.Name + " runs on " + g.Newest[m.Resource] + ", outside maintenance mode"
		} else {
			p.Headline = headline("the replicas of %s differ after a restore from a backup", g.Name)
			p.Impact = "nothing is replicated, and each replica may have writes that the other lacks"
			p.Fix = lines("save what you need from the replica that is not in use, then discard it", "for details: "+detailsCommand(g))
		}
		a.report(p)
	}
}
