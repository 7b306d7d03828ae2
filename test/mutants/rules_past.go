package main

// pastMutants make a daemon act on configurations that are no longer in force.
var pastMutants = []mutant{
	{
		rule:       "past: a replay causes no operation",
		enumerated: "^pair requires=nothing boot_alone=wait: at rest",
		breaks:     "I40",
		script:     "story-past-renamed-and-deleted", file: "observer.go",
		old: "\tc.step.Stale = true\n",
		new: "\tc.step.Stale = true\n\tif !c.stepped {\n\t\tc.local.Reconcile()\n\t}\n",
		also: []edit{{
			"internal/local/sync.go",
			"concerned && ln.catchUp.trusts(g.Spec) {\n\t\t\t\tln.addGroup(g.Spec)\n",
			"concerned {\n\t\t\t\tif lg := ln.addGroup(g.Spec); ln.Now == ln.Started {\nlg.on(groupInherited)\n}\n",
		}},
	},
	{
		rule:   "past: a node that was away catches up first",
		breaks: "I40",
		script: "story-past-while-a-node-is-away", file: "internal/local/present.go",
		old: "return !c.behind ||",
		new: "return true ||",
	},
	{
		rule:   "past: a removed group that has stopped is not probed",
		breaks: "I40",
		script: "story-past-while-a-node-is-away", file: "internal/local/sync.go",
		old: "if g.Removed() || !slices.Contains(g.Spec.Nodes, ln.Self) {",
		new: "if false {",
	},
	{
		rule:   "past: a rebooted owner does not start its old resource list",
		breaks: "I40",
		script: "story-past-owner-is-away", file: "internal/state/newest_copy.go",
		old: "(g.LineChanged() || s.NewerCopyThan(g, node) != nil)",
		new: "(s.NewerCopyThan(g, node) != nil)",
	},
	{
		rule:   "past: the next daemon stops what a discarded configuration has started",
		breaks: "I7",
		script: "story-resource-of-a-discarded-configuration", file: "internal/local/holdings.go",
		old: "range ln.Options.Holdings {",
		new: "range ln.Options.Holdings[:0] {",
	},
	{
		rule:   "past: an isolated node still stops what must not run twice",
		script: "story-past-isolated-with-storage", file: "internal/local/present.go",
		old: "c.overdue && exclusive",
		new: "false && exclusive",
	},
	{
		rule:   "past: a node that is back in contact waits to catch up",
		breaks: "I40",
		script: "story-past-storage-after-a-partition", file: "internal/local/lease.go",
		old: "\t\tln.catchUp.connected = ln.Now\n",
		new: "",
	},
	{
		rule:   "past: no shutdown waits for the hooks of a forgotten group",
		script: "story-past-hook-outlasts-its-group", file: "internal/local/index.go",
		old: "\tln.index.runningHooks.set(lg, false)\n",
		new: "",
	},
	{
		rule:   "past: a cleanup frees a deleted group",
		script: "story-past-cleanup", file: "internal/local/failed_stop.go",
		old: "if lr.lastAttempt {",
		new: "if false {",
	},
	{
		rule:   "past: a cleanup does not give up storage",
		script: "story-past-cleanup-of-storage", file: "internal/local/sync.go",
		old: " && !holdsData(lr.def)",
		new: "",
	},
	{
		rule:   "past: an echo tells a node that it is behind",
		script: "story-past-echo-before-heartbeat", file: "internal/local/heartbeat.go",
		old: "\tf.LeaderApplied = max(f.LeaderApplied, m.Applied.Index)\n",
		new: "",
	},
}
