package main

import "time"

// procedure is work that Haven does or takes part in. It is a step by itself, and with each fault inside it.
type procedure struct {
	step
	// A fault comes between these times after the beginning, when the procedure is under way on a machine that is not busy.
	earliest, latest time.Duration
	// moves means that the standby may have the clients by then. So the single server shares the faults of both nodes.
	moves bool
}

const slowStartFile = "/run/systemd/system/havend.service.d/slow.conf"

// slowDownDaemon makes the start of the owner's daemon take much longer than deadtime.
var (
	slowDownDaemon = on(owner, "mkdir -p $(dirname "+slowStartFile+")\n"+
		`printf '[Service]\nExecStartPre=/bin/sleep 8\n' >`+slowStartFile+"\nsystemctl daemon-reload")
	restoreDaemon = on(owner, "rm -f "+slowStartFile+"; systemctl daemon-reload")
)

// finishInstallation does what an operator does after a power cut has interrupted dpkg.
var finishInstallation = mayFail(on(ownerAndSingle, `dpkg --configure --pending || true
is_whole() { dpkg-query -Wf '${db:Status-Abbrev}' $1 | grep -q '^ii '; }
is_whole site || dpkg -i /root/site.deb
! dpkg-query -W haven || is_whole haven || dpkg -i `+havenPackage))

// reboot returns when the hosts have booted again, or the command has failed. The command runs as a unit, because the
// shutdown would end a script that waits for it.
func reboot(hosts target, command string) action {
	return sequence(
		on(hosts, "touch /run/old-boot; systemctl reset-failed; systemd-run --no-block --unit=reboot-command "+command),
		until(hosts, "test ! -e /run/old-boot || systemctl is-failed reboot-command"),
		on(hosts, "test ! -e /run/old-boot"))
}

// A node reboots only when other nodes can run all its groups, so the operator first stops the group that has no other.
func stopIndexer(hosts target) action {
	return on(hosts, "haven resource stop --yes indexer-$(uname -n)")
}

// keepConnection opens a connection that lasts for some seconds. A move then forwards it, so that faults hit the forwarding.
var keepConnection = on(clients, "systemd-run --collect timeout 5 bash -c 'cat </dev/tcp/"+web.virtualIP+"/"+web.port+"'")

// changeConfiguration adds a group, changes a setting of the others, and takes both back.
var changeConfiguration = on(owner, `haven configure group --yes guest "n1 10.77.1.110/24"
haven configure set --yes failback_delay=1m
haven configure unset --yes failback_delay
haven configure delete --yes guest`)

var procedures = []procedure{
	{
		name: "daemon-restart", play: on(owner, "systemctl restart havend"),
		latest: time.Second,
	},
	{
		// A service that crashes meanwhile waits for the new daemon, so what is left of the delay must be less than a failover.
		name: "slow-daemon-restart", prepare: slowDownDaemon, play: on(owner, "systemctl restart havend"), repair: restoreDaemon,
		earliest: 4 * time.Second, latest: 7 * time.Second,
	},
	{
		name: "daemon-upgrade", play: on(owner, "dpkg -i "+havenPackage), repair: finishInstallation,
		earliest: time.Second, latest: 3 * time.Second,
	},
	{
		// The package stops the services, which is a fault to the cluster.
		name: "package-upgrade", faults: 1, play: on(ownerAndSingle, "dpkg -i /root/site.deb"), repair: finishInstallation,
		latest: 4 * time.Second, moves: true,
	},
	{
		name:   "rolling-reload",
		play:   together(on(owner, "haven resource restart --yes --reload nginx"), on(single, "systemctl reload nginx")),
		latest: 6 * time.Second,
	},
	{
		name:    "rolling-restart",
		prepare: keepConnection,
		play:    together(on(owner, "haven resource restart --yes nginx"), on(single, "systemctl restart nginx")),
		latest:  6 * time.Second, moves: true,
	},
	{
		name: "reboot", stopsIndexer: true, prepare: sequence(stopIndexer(owner), betweenJobs, keepConnection),
		play:     together(reboot(owner, "haven node reboot --yes --timeout 30s"), reboot(single, "systemctl reboot")),
		earliest: time.Second, latest: 6 * time.Second, moves: true,
	},
	{
		name: "configuration-change", play: changeConfiguration,
		latest: time.Second,
	},
	{
		name: "recovery", faults: 1, play: crash,
		latest: 4 * time.Second,
	},
}

// interrupted returns the steps that have a fault inside the procedure.
func (p procedure) interrupted() []step {
	standbyFails := powerCut(standby)
	if p.moves {
		standbyFails = powerCut(standbyAndSingle)
	}
	return []step{
		p.with("power-cut", powerCut(ownerAndSingle)),
		p.with("standby-power-cut", standbyFails),
		p.with("crash", mayFail(crash)),
		p.with("switch-reboot", unplug(allHosts)),
	}
}

func (p procedure) with(name string, fault action) step {
	s := p.step
	s.name = name + "-in-" + p.name
	s.faults++
	s.play = together(mayFail(p.play), sequence(holdBetween(p.earliest, p.latest), fault))
	return s
}
