package setup

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const initHelp = `Creates a cluster with this machine as its first node. The command writes a key
and a haven.toml, starts the daemon, and prints the command that joins the next
node. With VIRTUAL-IP, it also creates a group "web" that keeps this address
available. The name of the cluster cannot be changed later. See
/usr/share/doc/haven/start/first-cluster.md.

The command never changes an existing cluster. If it fails, it removes what it
has created. You can safely run it again, also after an interruption: if this
node is already set up as requested, the command succeeds without changing
anything or creating a token.`

const inviteHelp = `Creates a token with which one machine can run "haven join" within the next
hour. Until the token has been used, protect it like the cluster key. A new
token makes the previous one invalid.`

const joinHelp = `Adds this machine to the cluster of the node at ADDRESS. The command reads the
token from standard input; "haven init" or "haven invite" on that node has
printed it. Before anything is written, both machines check that they can reach
each other over UDP on every link. If the command fails, it undoes all its
changes, and the token stays valid.

A machine that has the name of a dead node replaces that node, even at a
different address. The old machine is then no longer part of the cluster. This
is refused while the old node is reachable, or may still be running a group. See
/usr/share/doc/haven/how-to/nodes.md.

You can safely run the command again, also after an interruption: if this node
has already joined as requested, the command succeeds without changing anything,
and needs no token.`

const leaveHelp = `Asks for confirmation, moves this node's groups to other nodes, removes the node
from the configuration, stops its daemon, and deletes its key and its copy of
the cluster state. Its haven.toml is kept as haven.toml.left. The command
refuses if a group names this node, or if only this node has the newest data of
a group. To take a node out of service temporarily, use "haven node standby"
instead.

On a node that has already been removed from the configuration, the command only
cleans up. A witness cannot remove itself: first run
"haven configure unset nodes.NAME" on another node. On a witness that cannot
reach its cluster, the command only cleans up.`
