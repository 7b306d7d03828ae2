package rehearse

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const rehearseHelp = `Tests whether a group would start on its standby nodes, without a failover. On
each standby, the command starts the group in a temporary sandbox, runs its
health checks, and stops it again. The sandbox has the node's real units,
programs and files, but no packet and no write leaves it, so the running service
is not affected. Without a name, the command rehearses all groups that have
services. "haven status" shows the result too.

A service that needs another machine or its real data fails in any sandbox. So
if a rehearsal fails, Haven also rehearses the group on the node that runs it,
and compares the two. It warns if the service fails at an earlier stage on the
standby, for example because its program cannot be executed there. It also warns
if a service that has passed before no longer starts or listens on either node.

With "rehearse = true" in haven.toml, each standby rehearses by itself: after a
boot, after a change that may affect the result, and once a day (once an hour
without fanotify, as in most containers). It repeats a failed rehearsal after 30
seconds, then less often, but at least every 15 minutes. After 30 rehearsals in
quick succession, a group gets only one every 10 minutes. A standby waits until
dpkg or rpm has finished, and skips groups that are in maintenance or banned
from it. Any real start or stop on the node cancels a rehearsal at once.

Exit codes: 0 all rehearsals have passed, 1 one has failed, or something outside
the sandbox would prevent the start (such as a port that is in use), 113 none
has failed, but one was incomplete or inconclusive.`
