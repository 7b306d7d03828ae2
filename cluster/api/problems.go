package api

import "haven/problem"

// These are the codes of problems that other packages look for. Every other code is declared in the package that finds
// the problem.
var (
	ProblemShortage = problem.Declare("shortage", problem.Kind{
		Meaning: "A node is out of descriptors, processes, memory or space in /run, and may be unable to run its agents.",
		Delay:   problem.AtOnce,
	})
	ProblemDiskLow = problem.Declare("disk-low", problem.Kind{
		Meaning: "The disk with a node's cluster state has less than 5 % and less than 1 GiB free.",
	})
	ProblemStartFailed = problem.Declare("start-failed", problem.Kind{
		Meaning:           "The last start of a resource on a group's standby has failed, and nobody has cleaned that up.",
		EndangersFailover: true,
	})
	// The Part of ProblemAddressMissing lists the missing addresses, separated by ", ".
	ProblemAddressMissing = problem.Declare("address-missing", problem.Kind{
		Meaning: "A node does not have one of its addresses in [nodes].",
	})
	ProblemFileDiffers = problem.Declare("file-differs", problem.Kind{
		Meaning: "A node's configuration file is not the active configuration.",
	})
)

// These are the codes of problems that package health declares and reports, and that Transition.Risks refers to.
const (
	ProblemCheckFailing   problem.Code = "check-failing"
	ProblemDeviceFailing  problem.Code = "fence-device-failing"
	ProblemDiskSlow       problem.Code = "disk-slow"
	ProblemNoLink         problem.Code = "group-no-link"
	ProblemResourceFailed problem.Code = "resource-failed"
)
