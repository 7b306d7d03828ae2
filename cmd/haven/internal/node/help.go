package node

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const nodeHelp = `Lists the nodes, takes them out of service and back, and fences them. Without a
NODE, the commands "standby", "online", "maintenance", "ready" and "reboot" act
on this node.`

const standbyHelp = `Moves all groups off a node, and keeps them off until you run
"haven node online". With the word "reboot", the standby ends when the node has
rebooted. Without a name, the command acts on this node.

If a group would be left without a node, the command lists all groups that would
stop, and asks for confirmation. It also asks if the status warns of the node
that would get a group. It refuses to move a group away from the only up-to-date
replica of its data, unless you give --force. Starting from an outdated replica
loses the newer writes.

"haven node standby --or COMMAND" is for a script that used to stop keepalived
or Heartbeat. It puts this node in standby until it reboots, without waiting or
asking. If no daemon is running, it runs COMMAND instead.`

const onlineHelp = `Ends the standby of a node, so that it can run groups again. It also ends an
unfinished "haven node reboot". Without a name, the command acts on this node.
It exits with 113 if a group that may run on the node stays down.`

const maintenanceHelp = `Puts a node in maintenance, or with --all the whole cluster. Without a name, the
command acts on this node. To end the maintenance, run "haven node ready".`

const readyHelp = `Ends the maintenance of a node. Without a name, the command acts on this node. A
maintenance that began with --all must end with --all. Haven probes the
resources before it starts or stops anything. The command exits with 113 if a
group that may run on the node is down afterwards.

The command asks for confirmation if a node that does not respond would then be
fenced. To prevent the fencing, start havend on that node first.`

const listHelp = `Lists the nodes with their state, their version, and the other nodes that they
reach directly. The versions and connections are available even without quorum.
A node has one of these states:

* "online": it can run groups.
* "standby" or "maintenance": an operator has set this state.
* "pending": it is reachable, but has not joined the cluster yet.
* "restarting": its daemon keeps restarting.
* "leaving": it is shutting down.
* "left": it has shut down cleanly, and is still a member.
* "offline": it has sent no heartbeat for the time of "deadtime".
* "fenced": it is known to be powered off.

A node is marked as "suspected" if it answers no ping, or if no other node
reaches it directly without heavy packet loss. Haven then refuses to move a
group to that node, and delays a failback to it. A failover still goes there,
and so do the groups of a node that you put in standby.
"haven resource move --force" overrides the refusal, but it also accepts
outdated data.`

const rebootHelp = `Waits until no other node is rebooting, the cluster keeps its quorum without
this node, and other nodes are ready to run this node's groups. Then the command
moves the groups away, and reboots the machine. After the boot the node is
online again, or in standby if it was in standby before. See
/usr/share/doc/haven/how-to/maintenance.md.

Unlike other commands, this one is canceled by a failure, by the timeout or by
Ctrl-C.

If a node does not come back, --cancel ends its unfinished reboot, so that other
nodes can reboot. It does not end a command that is still waiting for its turn.`

const renewHelp = `Restarts this node's daemon with the installed version. No group stops or
moves, unless the machine fails meanwhile. The packages run this command when
they are upgraded.

The command is refused if "havend --check" finds that the new daemon would not
start. Unless the whole cluster is in maintenance, it is also refused while
another voting node is offline, because the cluster could lose quorum.`

const fenceHelp = `Powers a node off at once and without warning, and verifies that it is off. A
fence device whose action is "reboot" then powers the node on again. The node's
groups fail over. You must confirm the command by typing the name of the node.

The command exits with 1 after two failed attempts, but Haven keeps trying.`

const testWatchdogHelp = `Lets the watchdog of a node reset it, as after a power failure, and measures how
long that takes. Run the command on another node. It is refused if the node runs
a group, or if the cluster cannot do without it. You must confirm the command by
typing the name of the node.

The node stops feeding its watchdog, and the other members note its last
heartbeat. The command then waits until the node has booted. If the reset comes
late or not at all, the command exits with 1, and "haven status" shows a problem
until the node has passed the test.`

const forgetHelp = `Use this command if the disk or the hardware of a node is lost. The node then
counts as powered off, loses its vote, and its copy of the cluster state is
discarded. It stays in the configuration, and joins as a new node if it returns.
To replace the node, run "haven join" on the new machine. To remove it
permanently, also run "haven configure unset nodes.NODE".

First make sure that the node is really off. If it is still running, two nodes
can write to the same storage, which destroys the data. You must confirm the
command by typing the name of the node. It is always refused for a node that is
reachable.`

const confirmFencedHelp = `Tells the cluster that a node is powered off, if Haven cannot fence it. The
node's groups then fail over at once. You must confirm the command by typing the
name of the node. It is always refused for a node that is reachable.

First verify, in person or through the BMC, that the node is powered off or has
been reset since its last heartbeat. An unreachable node may still be running,
and two nodes that write to the same storage destroy the data.

To recover from a loss of quorum, name every voting node that is powered off or
has returned with an empty disk. "haven status" lists them. This forces quorum,
and recent changes to the cluster may be lost. See
/usr/share/doc/haven/how-to/nodes.md.`
