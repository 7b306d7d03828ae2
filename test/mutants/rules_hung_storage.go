package main

const (
	hungStorageRules = "internal/coordinator/hung_storage.go"
	localDiskRules   = "internal/local/disks.go"
)

// Data disks that hang.
var hungStorageMutants = []mutant{
	{
		rule:   "hung disk: the owner is reset",
		script: "story-hung-disk-controller", breaks: "I60", file: hungStorageRules,
		old: "plan.remedy = remedyReset",
		new: "plan.remedy = remedyNone",
	},
	{
		rule:   "hung disk: the owner is fenced",
		script: "story-hung-disk-fencing", breaks: "I60", file: hungStorageRules,
		old: "plan.remedy = remedyFence",
		new: "plan.remedy = remedyNone",
	},
	{
		rule:   "hung disk: a database server is killed",
		script: "story-hung-disk-database", breaks: "I60", file: hungStorageRules,
		old: "plan.remedy = remedyKill",
		new: "plan.remedy = remedyNone",
	},
	{
		rule:   "hung disk: a database may return to a disk that has recovered",
		script: "story-hung-disk-database", breaks: "I60", file: hungStorageRules,
		old: "place(withoutKilledServers(g))",
		new: "place(g)",
	},
	{
		rule:   "hung disk: the standby must be able to start without the owner",
		script: "attack-hung-disk-standby-needs-its-peer", breaks: "I14", file: hungStorageRules,
		old: `case report.CopyState.NeedsPeer != "":`,
		new: "case false:",
	},
	{
		rule:   "hung disk: a hang of all nodes resets nobody",
		script: "attack-hung-disk-everywhere", breaks: "I14", file: hungStorageRules,
		old:        "case !report.Disk.Phase.Works():",
		new:        "case false:",
		enumerated: "at rest.*hung data disks of all nodes",
		also:       []edit{{hungStorageRules, "if !disk.Phase.IsStuck() {", "if true {"}},
	},
	{
		rule:   "hung disk: the owner's disk may return later than the standby's",
		script: "attack-hung-disk-everywhere", breaks: "I14", file: hungStorageRules,
		old: "|| !standbyIsProven",
		new: "|| !standbyIsProven && false",
	},
	{
		rule:   "hung disk: the decision waits while the standby's disk is slow",
		script: "attack-hung-disk-everywhere", breaks: "I14", file: hungStorageRules,
		old: "c.diskOn(g, plan.standby).Phase == protocol.DiskSlow",
		new: "false",
	},
	{
		rule:   "hung disk: a time without decisions proves nothing about the standby",
		script: "attack-hung-disk-unwritable-log", breaks: "I12", file: hungStorageRules,
		old: "c.Now.Longest(pending.checked) > maxHangCheckGap",
		new: "false",
	},
	{
		rule:   "hung disk: a standby with a stuck disk cannot take over",
		script: "attack-hung-disk-everywhere", breaks: "I61", file: hungStorageRules,
		old: "if !disk.Phase.IsStuck() {",
		new: "if true {",
	},
	{
		rule:   "hung disk: a node that was reset gets no group before its disk is tested",
		script: "attack-hung-disk-after-the-reboot", file: hungStorageRules,
		old: "if c.awaitsDiskTest(g, node) {",
		new: "if false {",
	},
	{
		rule:   "hung disk: a node that boots quickly does not get the group back",
		script: "attack-hung-disk-quick-boot", file: "internal/coordinator/decide.go",
		old: "if c.isResetting(g.Owner) {",
		new: "if false {",
	},
	{
		rule:   "hung disk: no reset costs the quorum",
		script: "attack-hung-disk-witness-down", file: hungStorageRules,
		old: "case !c.KeepsQuorumWithout(node):",
		new: "case false:",
	},
	{
		rule:   "hung disk: no reset ends a group in maintenance",
		script: "attack-hung-disk-other-group", file: hungStorageRules,
		old: " || s.MayRunFrozen(node)",
		new: "",
	},
	{
		rule:   "hung disk: no reset ends a group that could not fail over",
		script: "attack-hung-disk-other-group", file: hungStorageRules,
		old: "if serves &&",
		new: "if false && serves &&",
	},
	{
		rule:   "hung disk: two nodes are not reset at once",
		script: "attack-hung-disk-crossed", file: hungStorageRules,
		old: "return other != node &&",
		new: "return false &&",
	},
	{
		rule:   "hung disk: a group that has not come up resets no second node",
		script: "attack-hung-disk-follows-the-start", file: hungStorageRules,
		old: "c.hangsInStart(g, node)",
		new: "false",
	},
	{
		rule:   "hung disk: a group that has come up fails over again",
		script: "story-hung-disk-watchdog", breaks: "I60", file: hungStorageRules,
		old: "c.hangsInStart(g, node)",
		new: "true",
	},
	{
		rule:   "hung disk: the resets in a row are limited",
		script: "attack-hung-disk-follows-the-group", file: hungStorageRules,
		old: ">= maxResetsInTurn",
		new: "< 0",
	},
	{
		rule:   "hung disk: the status names a fencing that fails",
		script: "story-hung-disk-fencing", file: hungStorageRules,
		old: ", c.whyFencingStalls(node))",
		new: ")",
	},
	{
		rule:   "hung disk: a failed monitor is ignored",
		script: "attack-hung-disk-everywhere", breaks: "I8", file: localDiskRules,
		old: "return unresponsive &&",
		new: "return false && unresponsive &&",
	},
	{
		rule:   "hung disk: a check that fails before the disk is stuck is ignored",
		script: "attack-hung-disk-everywhere", breaks: "I8", file: localDiskRules,
		old: "return lg.disk.Phase.LeavesRequestsWaiting()",
		new: "return lg.disk.Phase.IsStuck()",
	},
	{
		rule:   "hung disk: a failed probe stops nothing",
		script: "attack-hung-disk-daemon-restart", file: localDiskRules,
		old: "&& lr.probe.failedInHang()",
		new: "&& false",
	},
	{
		rule:   "hung disk: a failed probe is repeated when the disk returns",
		script: "attack-hung-disk-restart-in-start", breaks: "I16", file: localDiskRules,
		old: "lr.reprobe()",
		new: "continue",
	},
	{
		rule:   "hung disk: a failed stop resets nobody",
		script: "attack-hung-disk-failed-stop", breaks: "I14", file: localDiskRules,
		old: "return lr.retry.diskWasStuck &&",
		new: "return false &&",
	},
	{
		rule:   "hung disk: a failed stop is retried when the disk returns",
		script: "attack-hung-disk-failed-stop", file: localDiskRules,
		old: "lr.retry.due = ln.Now",
		new: "_ = lr",
	},
	{
		rule:   "hung disk: a node that shuts down reports its failed stop",
		script: "story-hung-disk-fencing", file: localDiskRules,
		old: " && !ln.Leaving",
		new: "",
	},
}
