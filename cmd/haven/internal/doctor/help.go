package doctor

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const preflightHelp = `Checks that Haven can take over on this node, while the old cluster manager is
still running. MANAGER is "keepalived", "heartbeat" or "pacemaker". The
migration plan contains this command with all its arguments.

The command runs the checks of "haven doctor", and each health check once. It
runs no hooks. It fails if a FILE differs from the file that was converted, or
if a health check, a hook, a resource script or a SCRIPT stops the old cluster
manager.

Exit codes: 0 the migration can continue (possibly with warnings), 2 it would
take a service down.`

const compareHelp = `Logs in to the other nodes as root over ssh, and compares their haven.toml, key
and scripts with those of this node. It also makes the other comparisons of
"haven doctor", sends test packets to Haven's port on each link, and checks that
Haven can take over each running group. The migration plan runs this command on
one node, after the preflight.

Exit codes: 0 the migration can continue (possibly with warnings), 2 it would
take a service down.`

const doctorHelp = `Looks for common causes of outages on every node, and prints each finding with
its impact and a fix. If the setup of DRBD can lose writes, the command offers
to correct it. It changes nothing else.

The command checks the network, the clock and stalls of the daemon. It
looks for other cluster managers, for programs that remove addresses,
for services that start at boot although Haven manages them, and for differences
between the nodes. It also shows what "haven configure verify" reports on each
node, and what each daemon has found by itself, such as a full disk.

On a witness, the command checks only that machine. Without a running daemon it
also checks only this machine; it then needs root, and runs each health check of
haven.toml once.

The command does not interpret firewall rules. "haven link" shows whether the
cluster's port is open. "haven drill" finds a service's port that is closed, and
a switch or router that ignores gratuitous ARP.

Exit codes: 0 nothing was found, 1 something could go wrong, 2 a failover or the
next boot will take a service down.`

const reportHelp = `Writes an archive for a bug report to FILE, or to haven-report-TIME.tar.gz in
the current directory. Only you can read the file. The command sends nothing
anywhere, and never overwrites a file.

The archive contains the status, the findings of "haven doctor", the history,
the configuration and the metrics. From every reachable node it contains one day
of Haven's journal, and the state of the network, the disks and DRBD. Read
summary.txt first.

What services, agents and checks have printed or logged is left out, because it
may quote the rows of a database. The journal keeps Haven's messages, but not
the errors that they quote. If a bug report needs those, add them yourself.

Key files are not read. Passwords, the arguments of fence agents, health checks
and programs, and anything else that looks like a secret are replaced by
REMOVED. Names, addresses and paths are kept, so read the report before you
share it.`

const profileHelp = `Writes a Go profile of this node's daemon to FILE, or to havend.KIND in the
current directory. KIND is one of these:

* "cpu": CPU usage.
* "trace": every wake-up, system call and garbage collection.
* "heap": allocated memory, and memory in use.
* "goroutine": the stack of each goroutine.

Read a trace with "go tool trace", and the other kinds with "go tool pprof", on
any machine. A profile contains function names and statistics, but no keys or
passwords.`
