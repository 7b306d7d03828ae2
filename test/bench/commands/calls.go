package main

import (
	"slices"
	"time"
)

// A call is something that users run or request.
type call struct {
	name string // of the row
	// line has haven's arguments, separated by blanks, or is a URL. A plus sign stands for a blank within an argument.
	line string
	// undo restores the cluster afterwards, and is not timed. It may be empty.
	undo string
	kind kind
}

// kind decides when a call is made, and what its target is.
type kind int

const (
	readsFiles   kind = iota // needs no daemon
	converts                 // needs no daemon
	readsCluster             // changes nothing
	examines                 // changes nothing, but examines the machines
	changes
	addsGroup
)

func (k kind) needsCluster() bool { return k != readsFiles && k != converts }

// target returns the longest time that a call may take with a number of groups, or 0 if there is no target.
func (k kind) target(groups int) time.Duration {
	const smallCluster = 30
	switch {
	case k == addsGroup:
		return time.Second
	case groups <= smallCluster && slices.Contains([]kind{readsFiles, converts, readsCluster}, k):
		return 100 * time.Millisecond
	case k == converts:
		return 2 * time.Second
	}
	return 0
}

const nodeAddresses = " --address n1=10.77.1.11 --address n2=10.77.1.12"

// calls are made in this order. The slowest changes come last, because a daemon goes on with one that has timed
// out. inputs.go has the files.
var calls = []call{
	{name: "--help", line: "--help", kind: readsFiles},
	{name: "configure verify", line: "configure verify cluster.toml", kind: readsFiles},
	{name: "configure verify, storage and directors", line: "configure verify elsewhere.toml", kind: readsFiles},
	{name: "configure verify --heartbeat", line: "configure verify --heartbeat n1 --node n1", kind: readsFiles},
	{name: "convert heartbeat", line: "convert heartbeat n1" + nodeAddresses, kind: converts},
	{name: "convert heartbeat, two nodes' files", line: "convert heartbeat n1 n2" + nodeAddresses, kind: converts},
	{name: "convert keepalived", line: "convert keepalived n1.conf n2.conf" + nodeAddresses, kind: converts},
	{name: "convert ldirectord", line: "convert ldirectord ldirectord.cf", kind: converts},
	{name: "convert pacemaker", line: "convert pacemaker cib.xml" + nodeAddresses, kind: converts},

	{name: "status", line: "status", kind: readsCluster},
	{name: "status --why", line: "status --why", kind: readsCluster},
	{name: "status --json", line: "status --json", kind: readsCluster},
	{name: "problem list", line: "problem list", kind: readsCluster},
	{name: "history", line: "history", kind: readsCluster},
	{name: "check", line: "check", kind: readsCluster},
	{name: "link", line: "link", kind: readsCluster},
	{name: "node list", line: "node list", kind: readsCluster},
	{name: "resource list", line: "resource list", kind: readsCluster},
	{name: "resource constraints", line: "resource constraints", kind: readsCluster},
	{name: "what-if", line: "what-if n1 down", kind: readsCluster},
	{name: "node standby --dry-run", line: "node standby n1 --dry-run", kind: readsCluster},
	{name: "cluster stop --dry-run", line: "cluster stop --all --dry-run", kind: readsCluster},
	{name: "drill --dry-run", line: "drill g0 --dry-run", kind: readsCluster},
	{name: "files copy --dry-run", line: "files copy g1 --from n1 --dry-run", kind: readsCluster},
	{name: "configure show", line: "configure show", kind: readsCluster},
	{name: "configure get", line: "configure get groups.g0", kind: readsCluster},
	{name: "configure diff", line: "configure diff", kind: readsCluster},
	{name: "agent list", line: "agent list", kind: readsCluster},
	{name: "database status", line: "database status", kind: readsCluster},
	{name: "ipvs status", line: "ipvs status", kind: readsCluster},
	{name: "shell completion", line: "__complete resource move g", kind: readsCluster},
	{name: "metrics, by HTTP", line: "http://127.0.0.1:9694/metrics", kind: readsCluster},
	{name: "status page", line: "http://127.0.0.1:9695/", kind: readsCluster},
	{name: "doctor", line: "doctor", kind: examines},
	{name: "report", line: "report", kind: examines},

	{name: "resource move", line: "resource move g0 n2", undo: "resource move g0 n1", kind: changes},
	{name: "resource stop", line: "resource stop g0", undo: "resource start g0", kind: changes},
	{name: "node maintenance", line: "node maintenance n2", undo: "node ready n2", kind: changes},
	{name: "configure set", line: "configure set groups.g0.auto_failback=true", kind: changes},
	{name: "configure apply, one more group", line: "configure apply more.toml", kind: addsGroup},
	{name: "configure rollback", line: "configure rollback --yes", kind: changes},
	{name: "configure group", line: "configure group added n1+10.79.0.2/32/eth0", kind: addsGroup},
	{name: "node standby", line: "node standby n2", kind: changes},
}
