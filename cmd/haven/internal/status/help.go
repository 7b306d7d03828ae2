package status

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const listHelp = `Lists each group with its state, its node, the node that would take over, how
many of its resources are running, and its fail count. If a failover is marked
"at-risk", "haven status" says why. A systemd unit that Haven runs on every node
is listed as a clone. With --json, the command prints the same as
"haven status".`

const statusHelp = `Shows the overall health of the cluster and its problems, each with its cause
and a fix. Then it shows the last change of the configuration, the nodes, the
groups, failed actions, failed links, and what operators have stopped, moved or
put in standby, with the commands that undo it. A node that is shown as UNCLEAN
is waiting to be fenced. With GROUP, the command shows only those groups, and
explains why each runs where it does.

The exit code is 0 whenever the daemon has answered, even if the cluster has
problems.

With -s, the command is a plugin for Nagios or Icinga. It prints one line with
performance data, and exits with 0 (OK), 1 (WARNING), 2 (CRITICAL, also if the
daemon is down) or 3 (UNKNOWN: no permission, wrong usage, no such group, or no
answer in time). In the performance data a witness counts as a node, and
failure_tolerance is how many more voting nodes can fail. See
/usr/share/doc/haven/how-to/monitoring.md.`

const checkHelp = `Shows the health checks that groups need, on every node that may run those
groups. For each check it shows the state, when the state last changed, and the
last message. With NAME, the command also shows which groups need the check, and
where they run. The check of a single resource is called GROUP/RESOURCE, and is
shown for the node that runs the resource.

"haven status" shows only the checks that have an effect on a group. When a
check passes again, its node needs no cleanup.

Exit codes: 0 no check is failing, 1 a check is failing, 105 there is no such
check.`

const linkHelp = `Shows the network links from this node to each other node, and names the likely
cause if a link is failing. PATH MTU is the size in bytes of the largest packet
that arrives.

Packet loss is reported as a problem when at least 5% of the recent probes were
lost. The column LOST is a running total, so it stays high after the loss has
ended.`

const whatIfHelp = `Predicts what would happen to each group if a node lost power now: to which node
it would fail over and how soon, or why it would not. The command changes
nothing. It uses the same rules as a real failover, and assumes that fencing
works and that the groups start. The times do not include the start of a group,
but "within" in the JSON output does.

The command needs quorum, and does not work on a witness. To preview one of your
own commands instead, run that command with --dry-run.

Exit code 113 means that a running group would stay down, or would wait for an
operator. A warning that a failover may not work does not change the exit code.`
