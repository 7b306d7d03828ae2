package api

import (
	"time"

	"haven/problem"
)

// These are the codes of problems that other packages look for. Every other code is declared in the package that finds
// the problem.
var (
	ProblemShortage = problem.Declare("shortage", problem.Kind{
		Meaning: "A node has run out of file descriptors, processes, memory or space in `/run`. It may be unable to start, stop " +
			"and monitor resources.",
		Advice: "Free what the node lacks, or raise the limit; `haven status` shows how. Haven retries the operations that could " +
			"not start.",
		Delay: problem.AtOnce,
	})
	ProblemDiskLow = problem.Declare("disk-low", problem.Kind{
		Meaning: "The file system that holds a node's cluster state has less than 5 % and less than 1 GiB of free space.",
		Advice: "Free some space before the file system is full. A node that cannot write the cluster state does not count for " +
			"quorum.",
	})
	ProblemStartFailed = problem.Declare("start-failed", problem.Kind{
		Meaning:           "The last attempt to start a resource on a group's standby failed, so a failover to that node may fail too.",
		Advice:            "Correct the cause. Then run `haven resource cleanup GROUP/RESOURCE`.",
		EndangersFailover: true,
	})
	// The Part of ProblemAddressMissing lists the missing addresses, separated by ", ".
	ProblemAddressMissing = problem.Declare("address-missing", problem.Kind{
		Meaning: "A node does not have one of the addresses that `[nodes]` lists for it. The link that uses this address will be " +
			"down after the next start of havend.",
		Advice: "Assign the address to the node permanently, or correct `[nodes]`.",
	})
	ProblemFileDiffers = problem.Declare("file-differs", problem.Kind{
		Meaning: "The configuration file on a node differs from the cluster's active configuration, for example because someone " +
			"has edited the file and has not applied it.",
		Advice: "Run `haven configure diff` on that node. Then apply the file with `haven configure apply`, or discard the edits " +
			"with `haven configure rollback current`.",
	})
	// ProblemFilesDiffer counts as a risk only for a node on which the group has not been tried with its present files.
	ProblemFilesDiffer = problem.Declare("files-differ", problem.Kind{
		Meaning: "A file that a group uses, or lists in `files`, is missing on a standby, or has a different content, owner or " +
			"mode than on the node that runs the group. Haven does not know whether the difference matters.",
		Advice: "Copy the correct files with `haven files copy GROUP --from NODE`. If a file is meant to differ, exclude it with " +
			"`\"!PATH\"` in the group's `files`.",
		Delay: 5 * time.Minute, // an operator edits one node, and then the next
	})
)

// These are the codes of problems that package health declares and reports, and that the core refers to.
const (
	ProblemCheckFailing   problem.Code = "check-failing"
	ProblemCommitsWaiting problem.Code = "database-commits-waiting"
	ProblemDeviceFailing  problem.Code = "fence-device-failing"
	ProblemDiscarded      problem.Code = "changes-discarded"
	ProblemDiskSlow       problem.Code = "disk-slow"
	ProblemNoLink         problem.Code = "group-no-link"
	ProblemResourceFailed problem.Code = "resource-failed"
)
