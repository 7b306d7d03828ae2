package drill

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const drillHelp = `Causes a failover of a group, and probes the service every 100 ms to measure the
downtime. See /usr/share/doc/haven/how-to/maintenance.md. There are two
kinds of drill:

* "--how move" stops the group cleanly, and starts it on another node. This is
  the default.
* "--how power" fences the node that runs the group. That needs a fence device
  whose action is "reboot". Run this drill on another node.

By default the probe connects from this node to the group's virtual IP, and a
refused connection counts as an answer. To measure from a client, use
"--command 'ssh CLIENT ...'".

If --at names a port, the drill also keeps connections open across each move,
and says whether they have survived. It cannot tell that for a move to the node
on which it runs.

The group fails back after the time of --stay, or later, as soon as its node is
online. The cluster itself does that, even if you interrupt the command. To
leave the group where it is, run "haven resource clear GROUP".

The drill is refused (exit code 107) unless the status is OK, the service
answers, another node can run the group with up-to-date data, and no move, ban,
standby, maintenance or other drill affects the group.

Exit codes: 0 the downtime was within the limit that the configured timeouts
allow, 1 it was longer or the drill was interrupted, 113 the group could not run
on another node, and is back on its own.`
