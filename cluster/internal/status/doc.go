// Package status builds the api.Status that a node shows. It decides nothing.
//
// Every node can show the status of the whole cluster. The coordinator's node builds a view from the log and the reports
// of all nodes, and sends the view to the other nodes. Each of them corrects the view by its own log, which may be newer.
// A node without a view shows what its log and its own groups tell, and says why the rest is unknown.
//
// A view is built only after a change, and only the groups that have changed are computed and sent. With many groups the
// work is delayed and spread over several Steps, so that the status never holds up a failover.
package status
