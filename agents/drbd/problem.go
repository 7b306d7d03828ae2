package drbd

import "haven/problem"

// CodeUnsafeSetup is the code of what Kernel.CorrectSetup corrects.
var CodeUnsafeSetup = problem.Declare("drbd-setup-unsafe", problem.Kind{
	Meaning: "DRBD is set up on a node in a way that can lose writes: `drbdadm adjust` would remove the fencing policy of a " +
		"resource, or `drbd.service` connects the node before Haven has checked it for a restore.",
	Advice: "Run `haven doctor --yes`, which writes the policy and Haven's handler into the resource file, and disables " +
		"`drbd.service`. See [DRBD](../how-to/drbd.md#what-haven-supplies).",
})

// The codes of what haven drbd status reports.
var (
	codeDown = problem.Declare("drbd-down", problem.Kind{
		Meaning: "A DRBD resource is not up on a node, so nothing is replicated to that node.",
		Advice: "Haven brings up a resource that a group uses, except in maintenance. If the resource stays down, look for errors " +
			"with `journalctl -u havend` and `journalctl -k`.",
	})
	codeDisk = problem.Declare("drbd-disk", problem.Kind{
		Meaning: "The Primary of a DRBD resource cannot use its own disk, or can use only a part of it.",
		Advice: "Run `haven drbd status`, and read the kernel log with `journalctl -k`. If the disk has failed, see [repairing a " +
			"DRBD volume](../how-to/drbd.md).",
	})
	codeFrozen = problem.Declare("drbd-frozen", problem.Kind{
		Meaning: "DRBD has suspended all writes to a resource, for example because the peer is lost and is not known to be fenced.",
		Advice:  "Run `haven drbd status`, which shows the cause and the fix. See [DRBD](../how-to/drbd.md).",
	})
	codePeer = problem.Declare("drbd-peer", problem.Kind{
		Meaning: "The peer of a DRBD resource is disconnected, is being resynchronized, or does not have the same data.",
		Advice: "Run `haven drbd status` on both nodes. Let a resync finish. If the peer is disconnected, check that node and the " +
			"replication link.",
	})
	codeStandAlone = problem.Declare("drbd-standalone", problem.Kind{
		Meaning: "A DRBD resource is in the state StandAlone: DRBD has stopped trying to connect to its peer, so nothing is " +
			"replicated.",
		Advice: "Run `haven drbd status`, which says whether Haven is reconnecting the resource or you have to. The kernel log " +
			"(`journalctl -k`) shows why DRBD has disconnected.",
	})
	codeSplitBrain = problem.Declare("drbd-split-brain", problem.Kind{
		Meaning: "Two nodes have been Primary of the same DRBD resource at the same time, so each may have writes that the other " +
			"lacks.",
		Advice: "Decide which node's data to keep, and save what you need from the other node before you overwrite its copy. See " +
			"[repairing a DRBD volume](../how-to/drbd.md).",
	})
	codeUnpromotable = problem.Declare("drbd-unpromotable", problem.Kind{
		Meaning: "A node's copy of a DRBD resource cannot become Primary, for example because its data is outdated or a resync has " +
			"not finished.",
		Advice: "Bring the node with the newest data back online, and let the resync finish. `haven drbd status` shows the " +
			"details.",
	})
)
