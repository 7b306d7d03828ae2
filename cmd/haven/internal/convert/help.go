package convert

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const convertHelp = `These commands read the configuration of another cluster manager, and print it
as a haven.toml. They need no daemon. See /usr/share/doc/haven/how-to/migrate.md
for the steps of a migration, and for what is converted.`

const heartbeatHelp = `Prints Heartbeat's ha.cf and haresources as a haven.toml. By default it reads
them from /etc/ha.d. Run it on one of the nodes if possible. If the files of the
nodes differ in more than their "ucast" lines, give a directory for each node.
Settings that Haven does not support, or that behave differently, are reported
on standard error.

You do not have to convert these files: "havend --heartbeat DIR" reads them
directly.

Exit codes: 0 converted, 66 the files were not found, 78 the input is invalid or
gives no usable result.`

const keepalivedHelp = `Prints the keepalived.conf files of a cluster as one haven.toml. Give one file
for each node. Templates are refused. Conflicts between the files, and settings
that Haven does not support or that behave differently, are reported on standard
error. Your scripts become health checks and hooks, and run unchanged. The
migration plan finds the scripts that stop keepalived.

The name of a node comes from NODE= or from the file name: "n1=keepalived.conf"
and "n1.conf" both mean n1. A plain "keepalived.conf" means this host.

Exit codes: 0 converted, 66 a file was not found, 78 the input is invalid or
gives no usable result.`

const pacemakerHelp = `Prints a Pacemaker cluster as a haven.toml. CIB is a file with the output of
"cibadmin --query", or "-" for standard input. corosync.conf provides the
addresses of the nodes, the quorum device and the timing. Settings that Haven
does not support, or that behave differently, are reported on standard error.

Exit codes: 0 converted, 66 a file was not found, 78 the input is invalid or
gives no usable result.`

const ldirectordHelp = `Prints the virtual services and alerts of an ldirectord.cf as tables for a
haven.toml, and names the resources that you need to add to the group's line.
Settings that Haven does not support, or that behave differently, are reported
on standard error.

You do not have to convert the file: "ldirectord::FILE" in a group's line reads
it directly.

Exit codes: 0 converted, 66 the file was not found, 78 the input is invalid or
gives no usable result.`

const planHelp = `The command also prints a migration plan on standard error. The plan has the
commands that hand the running services over to Haven on each node, and the
commands for a rollback. If you append the output (>>) to a haven.toml that
already has a cluster name and nodes, only the other tables are printed.`
