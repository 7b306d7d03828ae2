package database

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const databaseHelp = `Shows and sets up the PostgreSQL, MariaDB and MySQL servers that Haven
replicates. "haven database" without a command shows their status. The other
commands act on the server of this node, and need root. See
/usr/share/doc/haven/reference/databases.md.`

const statusHelp = `Shows for each replicated database which writes a failover would lose now, the
role and replication lag of each server, which servers can take over and why the
others cannot, and any old data that Haven has moved aside. You can leave out
the word "status".

Exit codes: 0 all databases are healthy, 1 there is a problem, 105 there is no
such database.`

const prepareHelp = `Run this command on the node that has the data. It writes the settings that
replication needs, keeps the server from starting at boot, and restarts the
server if a setting requires that. It asks for confirmation if the restart would
empty tables or stop other groups. On the other nodes, "haven database copy"
includes this step.

A server that the other nodes cannot reach yet is opened only to the networks of
the cluster and of its virtual IPs.

The command also works if the group is so far only in this node's haven.toml,
and has not been applied.

Exit codes: 0 the server is ready, 1 you must fix a setting manually.`

const copyHelp = `Prepares this node's server, stops it, moves its old data aside, and copies the
data of the primary. No data is deleted. The command returns when the replica is
in sync. It is refused on the primary.

The copy continues if this command or havend exits, and starts again after a
reboot. Run the command again to see the progress.`

const restartHelp = `Restarts this node's database server, so that changed settings take effect.
"haven resource restart" is not enough for that, because it may leave the
server's process running. The command first checks the server's configuration
files, and refuses if they have an error.

On a replica, the command waits until the server replicates again. The database
cannot fail over to this node meanwhile. On the primary, the command restarts
the whole group, which is down until the server is back. To shorten that
downtime, move the group to another node first. The command asks for
confirmation if the restart would empty tables, or stop other groups.

Exit codes: 0 the server is running again, 1 it is not, or the restart was
refused.`
