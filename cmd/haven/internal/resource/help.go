package resource

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const resourceHelp = `A group is a list of resources that run on the same node and start in order.
"stop", "start" and "restart" also act on one resource and the resources after
it. In the other commands, the name of a resource stands for its group.`

const startHelp = `Starts a group or resource that was stopped with "haven resource stop", and
waits until it runs. A resource that was stopped by its own name stays stopped
when you start its group. Starting a resource also starts its group.`

const stopHelp = `Stops a group, and waits until it has stopped. The group stays stopped, also
across reboots, until you run "haven resource start".

If you name a resource, the resources after it stop too, and so do the groups
that start after its group. The command lists them, and asks first. The earlier
resources keep running, and move and fail over without the stopped ones. The
first resource stands for its whole group. A replicated database or DRBD volume
stops only with its whole group.`

const restartHelp = `Stops a group, and starts it again on the same node. If you name a resource,
only that resource and those after it restart. To restart a replicated database
with new settings, use "haven database restart" instead.

A service that runs on all nodes is restarted on one node at a time, and last on
the node that has its clients. With --reload, a unit that can reload is reloaded
instead, and the name of a group stands for all such services in its line.

* The checks of these services in the group must then pass for three seconds.
  The command waits a minute for that after a restart, 15 seconds after a reload,
  or as long as --timeout says. It stops at the first node that fails.
* For the time of a restart, a group that has only addresses moves to another
  node. A group with other resources stays, and its clients may notice.
* A node that is offline or in maintenance is left out, and the exit code is then
  1. If no standby can go first, the command asks for confirmation.`

const moveHelp = `Stops a group, and starts it on NODE, or on any other node if you name none. The
group then prefers that node until you run "haven resource clear", or until it
fails over from there. With auto_failback, the preference also ends when the
group's preferred node joins the cluster. With a LIFETIME such as "10m" or
"PT10M", the group moves back after that time.

The command refuses to move a group away from the only up-to-date replica of its
data, or to a node where a health check that the group needs is failing. --force
overrides that, but starting from an outdated replica loses the newer writes.
These rules apply to a forced move:

* It is refused if it cannot happen at once, for example during maintenance. It
  is canceled if the target node fails before the group has started there.
* A move to an outdated replica is refused while any node may still accept
  writes, because those writes would be lost too. Stop a running group with
  "haven resource stop" first; the move starts it again. If a node does not
  respond, the error says whether to fence it, to wait, or to confirm that it is
  off.
* It ignores only the health checks that are failing on the target when you run
  the command, and each of them only until it has passed once.`

const banHelp = `Keeps a group off a node until you run "haven resource clear". Without NODE, the
group is banned from the node that is running it, and moves to another node.

If the group would be left without a node, the command lists all groups that
would stop, and asks for confirmation. It refuses to move a group away from the
only up-to-date replica of its data, unless you give --force. Starting from an
outdated replica loses the newer writes.`

const clearHelp = `Undoes "haven resource move" and "haven resource ban" for a group, or only the
move and the ban that concern NODE. A move that is in progress still finishes.`

const unmanageHelp = `Haven keeps monitoring the group, but does not start or stop it until you run
"haven resource manage".`

const cleanupHelp = `Run this command after you have fixed the cause of a failure. It resets the fail
counts, probes the resources again, and unblocks a group that is blocked.
Without a name, it acts on all groups.`

const maintenanceHelp = `Puts a group in maintenance, or with "off" ends the maintenance. The "unmanage"
command of crmsh works too: unlike maintenance, it keeps monitoring the group,
until you run "manage".`

const locateHelp = `Shows on which node a group or resource is running.

Exit codes: 0 it is running, 7 it is not running, 106 its state is unknown.`
