// Package health interprets a node's status for operators. It answers three questions:
//
//   - Is all well, and if not, what is to be done? Assess returns a Verdict.
//   - Has an order taken effect? A Goal compares each new status with it.
//   - What has it done to the groups, and with how much downtime? Activity follows that.
//
// It also has the phrases that the command line and the page share, such as NodeState. It works on
// values alone: it has no clock and does no I/O.
package health
