// Package database is the agent "primary": its resource runs on the node whose server is the primary of a
// replicated database. On the group's other nodes the server runs as a replica.
//
// The agent carries out the tasks of package cluster/replication. What differs between the kinds of servers is behind
// Server; the packages below this package implement that interface.
//
// For each database a reconciler works step by step towards its task (reconciler.go, primary.go, standby.go). Start and
// Stop interrupt the reconciler (operations.go); Monitor runs concurrently with the reconciler (health.go). A copy or a
// rewind runs in a process of its own (jobs.go, worker.go). The servers learn each other's certificates through their
// daemons (trust.go).
package database
