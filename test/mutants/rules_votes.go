package main

// votesMutants remove the rules for absent voters, and for a sole voter that boots.
var votesMutants = []mutant{
	{
		rule:   "votes: a node that shuts down keeps its vote among three",
		breaks: "I20",
		script: "story-majority-after-shutdowns", file: "internal/coordinator/admission.go",
		old: "len(s.Voters) == 2 && c.consensus.HasOtherNodeVoter(node)",
		new: "(len(s.Voters) == 2 || len(s.Voters) == 3) && node != c.Self && c.consensus.HasOtherNodeVoter(node)",
	},
	{
		rule:   "absent: an owner keeps what requires nothing",
		breaks: "I34",
		seed:   285,
		script: "story-absent-witness", file: "internal/state/group.go",
		old: "len(s.AbsentVoters(node)) > 0 &&",
		new: "false &&",
	},
	{
		rule:   "absent: a voter that has shut down counts at once",
		script: "story-absent-standby", file: "internal/state/voters.go",
		old: "(!ns.Joined || ns.Offline)",
		new: "ns.Offline",
	},
	{
		rule:   "absent: a silent voter counts only after a minute",
		script: "story-absent-for-a-moment", file: "internal/coordinator/quorum.go",
		old: "c.silentSince(node), offlineAfter",
		new: "c.silentSince(node), 0",
	},
	{
		rule:   "absent: a voter that answers again does not count",
		breaks: "I34",
		script: "story-absent-after-a-partition", file: "internal/coordinator/quorum.go",
		old: "case ns.Offline && presence == Present:",
		new: "case false:",
	},
	{
		rule:   "absent: not while the others are a majority",
		script: "story-absent-one-of-five", file: "internal/state/voters.go",
		old: "configured < 3 || hasSpareVoter",
		new: "configured < 3 || hasSpareVoter && false",
	},
	{
		rule:   "absent: what requires quorum stops all the same",
		breaks: "I28",
		script: "story-absent-standby", file: "internal/state/group.go",
		old: "if g.EffectiveRequires() != config.RequiresNothing {",
		new: "if false {",
	},
	{
		rule:   "absent: an asynchronous primary stops all the same",
		breaks: "I28",
		script: "story-absent-and-databases", file: "internal/state/group.go",
		old: " && !g.Spec.RisksTwoPrimaries()",
		new: "",
	},
	{
		rule:   "absent: a leaving voter stays until its groups run elsewhere",
		script: "story-absent-and-the-owner-leaves", file: "internal/coordinator/admission.go",
		old: "return needed || len(s.Voters) > 2 &&",
		new: "return needed || false &&",
	},
	{
		rule:   "boot: a sole voter does not start what it has owned",
		breaks: "I1",
		seed:   269,
		script: "attack-28-sole-voter-boots-isolated", file: "internal/coordinator/heartbeat.go",
		old: "len(c.log.State.AwaitedAfterBoot(g)) > 0",
		new: "false",
	},
	{
		rule:   "boot: ... nor grant anything that requires quorum or fencing",
		script: "attack-28-sole-voter-without-a-grant", file: "internal/coordinator/grant.go",
		old: "len(c.log.State.AwaitedAfterBoot(g)) > 0",
		new: "false",
	},
	{
		rule:   "boot: ... also after it has forced quorum",
		script: "attack-28-survivor-of-three-boots", file: "internal/consensus/two_node.go",
		old: "return m.Log.SoleVoter() && rebooted",
		new: "return m.Log.Alone() && rebooted",
	},
	{
		rule:   "boot: a restart of its daemon does not end the wait",
		script: "story-sole-voter-boots", file: "internal/state/voters.go",
		old: "if isSoleVoter && !r.BootedAlone {",
		new: "if isSoleVoter && false {",
	},
	{
		rule:   "boot: what requires nothing does not wait",
		script: "story-sole-voter-boots", file: "internal/state/voters.go",
		old: "== config.RequiresNothing && !fencesFirst",
		new: "== config.RequiresNothing && fencesFirst",
	},
	{
		rule:   "boot: under boot_alone = fence it fences its peer",
		script: "story-peer-in-maintenance-and-off", file: "internal/consensus/two_node.go",
		old: "return !mustFence",
		new: "return true || mustFence",
	},
	{
		rule:   "boot: ... and then assumes that the peer has the newest data",
		script: "story-drbd-newest-boots-alone", file: "internal/consensus/two_node.go",
		old: " || s.Node(peer).Unconfirmed\n",
		new: "\n",
	},
}
