package nfs

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const exportHelp = `Adds an NFS export to the line of the group that mounts the directory's file
system, and applies the change as "haven configure group" does. CLIENTS and
OPTIONS are comma-separated lists, with the values of exports(5). See
/usr/share/doc/haven/how-to/nfs.md.

If the directory is already exported, it keeps its "fsid", and its other clients
keep their options. The command asks for confirmation if a client would lose
anything, such as write access. Running it again changes nothing.`

const unexportHelp = `Stops exporting a directory to the given clients, by default to all of them.
Write CLIENTS as they are written in the group's line. The command asks for
confirmation, and applies the change as "haven configure group" does. The files
are not deleted.`
