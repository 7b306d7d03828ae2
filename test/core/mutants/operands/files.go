package main

// targets are the files that decide on grants, leases, quorum, replicas and promotions, without ".go". A package comes
// after those that it imports, so that a new operand renumbers few operands in packages that are otherwise unchanged.
var targets = []struct {
	folder string
	files  []string
}{
	{"agents/drbd", []string{"promote"}},
	{"cluster/replication", []string{"compare", "election", "replication", "set"}},
	{"cluster/internal/state", []string{
		"database", "fencing", "forced_move", "fork", "grant", "group", "join", "newest_copy", "ownership", "promotion",
		"self_fencing", "storage", "voters",
	}},
	{"cluster/internal/database", []string{"adoption", "forced_promotion", "promotion", "restore", "switchover", "synchronous"}},
	{"cluster/internal/consensus", []string{
		"confirm_fenced", "elections", "fence_race", "following", "leadership", "lease_extension", "messages", "recovery", "two_node",
		"witness",
	}},
	{"cluster/internal/splitbrain", []string{"split_brain"}},
	{"cluster/internal/local", []string{
		"claims", "copy_state", "database", "displacement", "group_phase", "heartbeat", "holdings", "instance", "instance_restart", "lease",
		"present", "self_fencing", "watchdog",
	}},
	{"cluster/internal/coordinator", []string{
		"admission", "database", "decide", "fencing", "forced_move", "gate", "grant", "grant_obstacles", "heartbeat", "presence",
		"quorum", "replicated_storage", "self_fencing",
	}},
}
