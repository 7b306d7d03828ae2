package cluster

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const clusterHelp = `With --all, these commands stop and start all groups of the cluster, for example
before a planned power outage. Without --all, they stop and start the daemon on
this node.`

const stopHelp = `With --all, stops every group in the order of their dependencies, without any
failover. The daemons keep running, and you can then power off the nodes in any
order. The groups start again when you run "haven cluster start --all", or when
all nodes have rebooted and rejoined. The command is refused during maintenance.
It is safe to interrupt it and to run it again.

Without --all, stops this node's daemon, like "systemctl stop havend". The
node's groups move to other nodes. The command asks for confirmation if a group
would have no node to run on, if a group on another node would stop, or if the
cluster would lose quorum.`

const startHelp = `Starts this node's daemon if it is not running. With --all, also undoes
"haven cluster stop --all". Groups that you have stopped by name stay stopped,
and nodes in standby stay in standby.`

const restartHelp = `With --all, stops all groups and starts them again. Without --all, restarts this
node's daemon, moves the node's groups to other nodes, and waits until they run.
To restart the daemon while its services keep running, use "haven node renew" or
"systemctl restart havend".`

const quorumHelp = `Shows whether the cluster has quorum, and which nodes have a vote. It is the
equivalent of corosync-quorumtool. "haven status" shows the quorum too.

Exit codes: 0 the cluster has quorum, 106 it has no quorum.`
