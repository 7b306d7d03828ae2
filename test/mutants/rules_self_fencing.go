package main

// Storage that fences itself.
var selfFencingMutants = []mutant{
	{
		rule:   "self-fencing: it does not wait for the watchdog",
		script: "story-self-fencing", file: "internal/coordinator/grant.go",
		old: "selfFencing{c, g}.mayDisplace(node)",
		new: "false",
	},
	{
		rule:   "self-fencing: only an inspected group fences itself",
		script: "attack-self-fencing-service", breaks: "I42", file: "internal/coordinator/self_fencing.go",
		old: "report.SelfFencing.Holds && report",
		new: "report",
	},
	{
		rule:   "self-fencing: a finding does not outlast its configuration",
		script: "attack-self-fencing-service-added", breaks: "I42", file: "internal/state/self_fencing.go",
		old: "g.SelfFencing != s.RevisionOf(g)",
		new: "g.SelfFencing == (Revision{})",
	},
	{
		rule:   "self-fencing: a finding is withdrawn",
		script: "attack-self-fencing-withdrawn", breaks: "I42", file: "internal/coordinator/self_fencing.go",
		old: "case recorded && !found:",
		new: "case false:",
	},
	{
		rule:   "self-fencing: a copy that is written alone does not fence itself",
		script: "attack-self-fencing-forced", breaks: "I42", file: "internal/state/self_fencing.go",
		old:  "if s.HasNewestCopy(g) {",
		new:  "if false {",
		also: []edit{{"internal/coordinator/forced_move.go", "if !c.mayStillWrite(g, node) {", "if true {"}},
	},
	{
		rule:   "self-fencing: the silence of a displaced node proves nothing after a maintenance",
		script: "attack-self-fencing-vacated-after-maintenance", breaks: "I1", file: "internal/coordinator/self_fencing.go",
		old: "return f.silenceCounts(node) && c.addressesExpired(node)",
		new: "return c.addressesExpired(node)",
	},
	{
		rule:   "self-fencing: a displaced node gets no other group",
		script: "story-self-fencing-no-failback", file: "internal/coordinator/placer.go",
		old: "if g.UnfencedOwner != node ||",
		new: "if true ||",
	},
	{
		rule:   "self-fencing: the addresses are held back",
		script: "attack-self-fencing-address", breaks: "I1", file: "internal/local/self_fencing.go",
		old: "lr.def.Address || rejectsWrites",
		new: "false && rejectsWrites",
	},
	{
		rule:   "self-fencing: a shared disk rejects no write of a node that clients can reach",
		script: "attack-self-fencing-address", file: "internal/local/self_fencing.go",
		old: "lr.def.SelfFencing && !lr.def.Replicated",
		new: "false",
	},
	{
		rule:   "self-fencing: a server does not start long before its addresses",
		script: "story-self-fencing-long-deadtime", file: "internal/coordinator/self_fencing.go",
		old: "c.consensus.LongestGrace()+config.AddressExpiry-maxHeadStart",
		new: "0",
	},
	{
		rule:   "self-fencing: the addresses are held back until they have expired",
		script: "attack-self-fencing-address", breaks: "I1", file: "internal/coordinator/self_fencing.go",
		old: "f.silenceCounts(node) && c.addressesExpired(node)",
		new: "f.silenceCounts(node)",
	},
	{
		rule:   "self-fencing: the addresses are held back while a node that has returned has them",
		script: "attack-self-fencing-return", breaks: "I1", file: "internal/coordinator/self_fencing.go",
		old: "r.State != api.ResourceStopped && slices",
		new: "false && slices",
	},
	{
		rule:   "self-fencing: a short silence displaces no owner",
		script: "story-self-fencing", file: "internal/coordinator/self_fencing.go",
		old: "c.silentSince(node), c.consensus.LongestGrace()",
		new: "c.silentSince(node), 0",
	},
	{
		rule:   "self-fencing: an early start may fail",
		script: "story-self-fencing-connected", file: "internal/local/results.go",
		old: "if early {",
		new: "if false && early {",
	},
	{
		rule:   "self-fencing: a start is early until the displaced node must have been reset",
		script: "story-self-fencing-connected", file: "internal/local/self_fencing.go",
		old: " || now.Boot < p.resetBy.Boot",
		new: "",
	},
	{
		rule:   "self-fencing: a displaced node stops in time, or is reset",
		script: "story-self-fencing-return", file: "internal/local/watchdog.go",
		old: "d.phase == displacementStopping && limit",
		new: "false && limit",
	},
}
