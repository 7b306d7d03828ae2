package configure

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const configureHelp = `The cluster has one configuration, and every node keeps a copy of it in
/etc/haven/haven.toml. These commands change the configuration on all nodes at
once. The keys are described in /usr/share/doc/haven/reference/configuration.md.

The commands "set", "unset", "add", "remove", "group" and "delete" edit the
active configuration, keep its comments, and apply the result as
"haven configure apply" does. If several of them run at the same time, all
changes take effect. They refuse to run while this node's file has edits that
are not applied (exit code 107), or while another change is pending (exit code
75).`

const showHelp = `Prints the active configuration, or an earlier version from
"haven configure history". With --json, the object "active" also contains the
default values.`

const reloadHelp = `Applies this node's file without a preview. "systemctl reload havend" and SIGHUP
do the same. The command waits up to 20 seconds for the nodes to prepare a
change such as a rename, and fails (exit code 113) if the change is canceled. It
does not wait for groups to start or stop.

A configuration management tool may write the same file on all nodes, and reload
them in any order. A reload fails if it would undo a change that was made on
another node (exit code 107), or since the file was edited (exit code 75).
Because a reload cannot ask for confirmation, it also fails (exit code 107) if
clients would lose something, or if a resource would stop although its
definition is unchanged. --force overrides these refusals.`

const applyHelp = `Checks a configuration file, shows what would change and which resources would
stop or start, applies the file on all nodes, and waits for the groups. Without
FILE it applies this node's own file, and "-" reads standard input. To undo the
change, run "haven configure rollback". If the cluster runs from Heartbeat's
files, change them on every node, and run this command without FILE.

The command asks for confirmation, or exits with 107 if there is no terminal, in
these cases:

* A running group would stop permanently.
* A running resource would stop or move although its definition is unchanged,
  for example because an earlier resource of its group changes.
* Clients would lose a virtual IP, a virtual service or a real server of a group
  that is in service.
* Clients would lose an NFS export, their access to it, or their file handles
  (because of a new "fsid" or device). Haven does not resolve the names of
  clients for this comparison.

Something that only moves to another group does not count as lost. Changes to an
ldirectord.cf are not compared.

The command refuses (exit code 78) a group that no node can run. --force accepts
such a group if it is new or stopped. The command also refuses this node's own
file if that would undo a newer change (exit code 75), unless you give --force.

A change that would harm a running group is refused (exit code 78) even with
--force. This also applies to a group that is renamed, and after
"haven cluster stop". To apply such a change anyway, first stop the group or put
it in maintenance. These changes count as harmful:

* The group's line or its key "nodes" leaves it no available node.
* A new virtual IP is already in use, or cannot be routed.
* A timeout is shorter than 500 ms.
* The key "after" names a group that cannot run.
* A new or changed health check fails on the node that runs the group. Haven
  does not try a check in "needs" that has a weight or a new "everywhere" unit.

A configuration becomes active when a majority of the cluster has stored it, and
so has every voting node that it adds. Until then it is pending. Each node then
replaces its own file, unless somebody has edited that file. If two operators
apply a change at the same moment, one of them is refused (exit code 75).

Some changes also stay pending until the affected nodes have confirmed them:
moving resources between groups, a new "requires", "keepalive" or "deadtime", a
shorter stop_time, and a watchdog that becomes a fence device. Such a change is
refused (exit code 113) while one of those nodes does not respond, and is
canceled if one of them fails meanwhile.

--dry-run shows the changes, and prints a command with --from and --to that
applies exactly those changes. That command does nothing (exit code 75) if the
file or the active configuration has changed since the dry run.

An unchanged file is not an error. With --json, the field "changed" tells a
script whether anything has changed. The other fields are dry_run, "digest",
"version", "diff", "withdrawn", "redefined", "errors", "objections", "warnings",
missing_dependencies and "changes". Each problem has a "code". Each entry of
"changes" lists the resources that it "stops", "starts" and "keeps", and
"within" how many nanoseconds.`

const diffHelp = `Shows what a file would change in the active configuration. The default is the
file that this node's daemon reads. With one VERSION, the command shows what has
changed since that version. With two, it shows what has changed between them.

The exit codes are those of diff(1): 0 no differences, 1 differences. Any other
code is an error.`

const editHelp = `Opens a private copy of the active configuration in $VISUAL or $EDITOR. When the
editor exits, the command checks the copy, shows the changes and what they would
restart, asks for confirmation at a terminal, and applies the copy as
"haven configure apply" does.

Your copy stays in ~/.local/state/haven-edits until the cluster has accepted it.
After an error, an interruption or --dry-run, continue with --resume.`

const groupHelp = `Adds a group, or replaces its line. A group's line names its preferred node,
followed by its resources in the order in which they start. The group's other
keys stay as they are.

The change is applied as by "haven configure apply". The command then waits
until the group runs, unless the group is in maintenance or an operator has
stopped it. If no node can run the group (exit code 113) or the wait times out
(exit code 124), the new line stays in the configuration.

The command also asks for confirmation if the new line has a warning and would
stop a resource. If the group has storage that only a watchdog can protect, the
command offers to enable the watchdog. See
/usr/share/doc/haven/how-to/watchdog.md.`

const deleteHelp = `Removes a group, and each [resources.NAME] table that no other group uses. The
change is applied as by "haven configure apply", and the command waits until the
group has stopped. The group's data is not touched. As in crmsh and pcs, NAME
can also be a resource that one of their commands has created.

The command asks for confirmation if the group is running or has NFS exports. It
refuses (exit code 78) a group that another group names in "after" or "apart".`

const getHelp = `Prints the value that a key has in the active configuration, or its default
value. For a table, and without KEY, the command prints KEY=VALUE for each
setting that has a value. Passwords are printed as REMOVED;
"haven configure show" prints them in full.

Exit code 105 means that there is no such key, group or resource.`

const setHelp = `Sets keys of haven.toml, and applies all of them as one change, as
"haven configure apply" does. Running the same command again changes nothing.

KEY consists of the names of the tables and the key, joined by dots. Missing
tables are created. A name that itself contains a dot needs quotes only if it is
new and ambiguous.

VALUE needs no TOML quotes, although TOML syntax works for lists and tables.
Separate the members of a list with commas, and the arguments of a program with
spaces. KEY+=VALUE adds members to a list, and KEY-=VALUE removes them.`

const unsetHelp = `Removes keys or whole tables from haven.toml, so that their defaults apply. The
change is applied as by "haven configure apply". It is not an error if a key is
not set.`

const addHelp = `Adds a resource to a group's line, and applies the change as
"haven configure apply" does. By default the resource goes to the end of the
line, so it starts last. If the group already has the resource, its position
changes only if --before or --after requires that.`

const removeHelp = `Removes a resource from a group's line, and applies the change as
"haven configure apply" does. Give RESOURCE as it is written in the line, or
give only its agent or its address. It is not an error if the group does not
have the resource.

If a [resources.NAME] table names the resource's agent, that table stays, so
that another group can use it. To remove the table, use "haven configure unset".`

const verifyHelp = `Checks a configuration file, by default /etc/haven/haven.toml, and prints each
error with its line and a fix. The command needs no daemon. It looks for the
agents and programs of the file on this machine. For a valid file, it also
prints in which situations a group could run on two nodes at once.

With --heartbeat it checks Heartbeat's files instead. See
/usr/share/doc/haven/reference/compatibility.md.

Exit codes: 0 the file is valid (possibly with warnings), 66 it was not found,
78 it has errors.`

const historyHelp = `Lists the versions of the configuration, oldest first, with who changed what,
when, and on which node. Every change creates a version, and so does a join or a
rollback.

All nodes except a witness store the same versions: the last 50, up to 256 KiB
in total, and always the previous one.`

const rollbackHelp = `Applies a version from "haven configure history", by default the previous one,
as "haven configure apply" does. The result becomes a new version, so a second
rollback undoes the first. The command asks for confirmation if it would stop or
move a running resource, or add or remove a node.

While a change is pending, the command cancels that change instead.

"haven configure rollback current" changes nothing in the cluster. It replaces
this node's file with the active configuration, and keeps the edits that were
not applied as haven.toml.discarded. Use it when "haven status" warns that a
node's file was edited, is out of date, is missing or broken, or could not be
written.`
