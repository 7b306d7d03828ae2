package history

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const historyHelp = `Shows what has happened, oldest first: who ran which command, where groups moved
and why, failures, downtime, and problems that lasted for some time. With
--follow and --json, the command prints one object per line.

Each node keeps the last few thousand records, also across restarts. All nodes
have the decisions of the cluster, but a node that is new or was offline for a
long time may have only the last 300. A local event, such as a failing health
check, appears only on the node where it happened.`
