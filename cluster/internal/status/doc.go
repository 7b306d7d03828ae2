// Package status builds the api.Status that a node shows. It decides nothing.
//
// Every node answers for the whole cluster. The coordinator's node builds a view from the log and
// the reports of all nodes, and the coordinator sends it to the others. They correct it by their own
// log, which may be newer. A node without a view shows its log and its own groups, and says why it
// knows no more.
//
// A view is built only after a change. Only the groups that have changed are computed, and only
// those are sent. With many groups the work is delayed and spread over several Steps, so that it
// never holds up a failover.
package status
