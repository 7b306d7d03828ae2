// Package database has the coordinator's rules for replicated databases: which replicas count as synchronous, and
// which server may be promoted. The rules return records, and propose nothing.
//
// # Safety rules
//
//   - The log says that a primary is alone before its commits are released ([Rules.NextSynchronous]).
//   - Unless forced, only a server with every acknowledged write is promoted (whyIneligible).
//   - A promotion is withdrawn only if its server is known never to have become writable ([Rules.Withdrawal]).
//   - A replica counts as in sync only after it has compared its history with the primary's (isVerified).
//   - No replica takes over from a primary that an operator may have restored (suspectRestore, trustsReplicas).
//   - Only the former primary of an unforced synchronous failover may be rewound (electionKeepsAllWrites).
package database

import (
	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/internal/step"
	"haven/cluster/protocol"
)

// Nodes is the coordinator's knowledge of the nodes.
type Nodes interface {
	// Present reports whether a node is in contact, probed and admitted.
	Present(node string) bool
	// MayAnswer reports whether a node is present, or is still awaited and does not count as silent yet.
	MayAnswer(node string) bool
	// Report returns what a node has reported about its database server. The report is zero unless the node answers.
	Report(g *state.Group, node string) protocol.DatabaseReport
	// OwnerRuns reports whether the owner has reported all of the group as running under the newest grant.
	OwnerRuns(g *state.Group) bool
	// HasStopped reports whether a node has reported a stop after applying the group's newest entry.
	HasStopped(g *state.Group, node string) bool
	// WhyExcluded returns why a node must not run the group regardless of the database's state, or a zero Reason.
	WhyExcluded(g *state.Group, node string) api.Reason
}

// Rules applies the rules to one state of the cluster. A Rules value is valid for one Step.
type Rules struct {
	*step.Context
	State *state.State
	Nodes Nodes
	// Elections holds, by group, the time at which the servers were asked for their positions. After the grant, the
	// entry is the time at which the replicas were first seen starting. The caller deletes the entry when the group's
	// owner changes.
	Elections step.Stopwatches
}
