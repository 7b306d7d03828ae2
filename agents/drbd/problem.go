package drbd

import "haven/problem"

// The codes of what haven drbd status reports.
var (
	codeDown         = problem.Declare("drbd-down", problem.Kind{Meaning: "A DRBD resource is not up on a node."})
	codeDisk         = problem.Declare("drbd-disk", problem.Kind{Meaning: "A DRBD Primary cannot use its own disk, or not all of it."})
	codeFrozen       = problem.Declare("drbd-frozen", problem.Kind{Meaning: "DRBD has suspended all writes to a resource."})
	codePeer         = problem.Declare("drbd-peer", problem.Kind{Meaning: "A DRBD peer is disconnected, or its data differs."})
	codeStandAlone   = problem.Declare("drbd-standalone", problem.Kind{Meaning: "DRBD has stopped trying to connect to its peer."})
	codeSplitBrain   = problem.Declare("drbd-split-brain", problem.Kind{Meaning: "Two nodes have been Primary of one DRBD resource at once."})
	codeUnpromotable = problem.Declare("drbd-unpromotable", problem.Kind{Meaning: "A node's copy of a DRBD resource cannot become Primary."})
)
