package files

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const copyHelp = `Shows how the files of a group differ between its nodes, asks for confirmation,
and makes the files on the other nodes the same as on NODE. Files that NODE does
not have are removed. The content of a file is shown only if its mode and its
directories let everybody read it on both nodes, and none of them has an ACL.

If the group has services that run on all nodes, the command then offers to
reload them, as "haven resource restart --reload" does. --yes accepts that too.
A service that needs a restart gets one only on the nodes whose files have
changed. Until the reload, the status does not call those nodes ready. No other
service is reloaded.

The files of a group are the configuration files, certificates and directories
that its services use, and those that you list in haven.toml. An entry that
begins with "!" belongs to one node, and is neither compared nor copied:

  web = { line = "n1 10.0.0.100/24 nginx", files = ["/etc/cron.d/shop", "!*.local"] }

Each node is changed completely or not at all, and only if its files are still
as shown. A node that is offline is left out, and the exit code is then 1. A
replaced file keeps its SELinux label and its ACL, and a new file gets those of
its directory. Owners are matched by name.

The previous files stay in an archive in /var/lib/haven/previous-files until you
delete it. "haven history" on that node names the archive.
"tar xpf ARCHIVE -C /" restores the files, but does not remove new ones.

The command writes only to /etc and to listed paths, because Haven knows only
some of the files of an application elsewhere. Lines that begin with
"still to do:" name what the command cannot do for you: deploy such a file,
rebuild a derived file (as with postmap), or install a missing package.

The command refuses to copy more than 4 MiB of differing files, a file of an
unknown user, a file that would lose its ACL, and a symbolic link whose target
would be missing.`
