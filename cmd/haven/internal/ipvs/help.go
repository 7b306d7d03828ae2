package ipvs

// The help texts. docs/reference/commands.md is generated from them; cmd/haven/manual_test.go describes their markup.

const ipvsHelp = `These commands act on Haven's IPVS load balancers, which are called directors.
See /usr/share/doc/haven/how-to/ipvs.md.

SERVER is the ADDRESS:PORT of a real server, or only its ADDRESS for all its
ports. A drain or disable applies to every director that has the server, unless
--director names one. It survives failovers and reboots, and lasts until you
enable the server or remove it from the configuration.`

const statusHelp = `Shows this node's directors and their virtual services. For each real server it
shows the health and when that last changed, the weight, the connections, and
whether an operator has drained or disabled the server. A standby node checks
the servers too, but has no IPVS table, so only the active node shows current
weights and connections.

A server is "up", "DOWN", or "unproven", which means that its check has no
result yet and it counts as down. A weight of "0 of 2" is 0 in the kernel's
table and 2 in the configuration, and "out" means that the server is not in the
table.

In "haven status", a server that is down is a warning, and a virtual service
without any server is critical.`

const drainHelp = `Sets the weight of a real server to zero, so that it gets no new connections
while the existing ones continue. On the active director, the command shows how
many connections are left. It returns when there are none, or gives up when
their number has not fallen for a minute.

The server stays drained, also after a failover or a reboot, until you enable it
or remove it from the configuration.`

const disableHelp = `Removes a real server from the kernel's IPVS table at once, which drops its
connections.

The server stays disabled, also after a failover or a reboot, until you enable
it or remove it from the configuration.`

const enableHelp = `Undoes a drain or disable, so that the real server gets traffic again while its
health checks pass. "haven status" lists the servers that are drained or
disabled.`
