package main

import (
	_ "embed"
	"fmt"
	"strings"
	"time"
)

// What both set-ups have in common.
const (
	virtualIP = "10.77.1.100"
	export    = "/srv/nfs/export"
)

// hasAddress is a script that succeeds on the owner.
const hasAddress = "ip -o address | grep -qF ' " + virtualIP + "/'"

//go:embed pacemaker.txt
var pacemakerScenario string

// tickleDir is where Pacemaker's portblock records the clients' connections.
const tickleDir = "/srv/nfs/tickle"

// portblock is a resource of that agent. The protocol is TCP: Debian 12's iptables lists it by number, and the agent
// looks for what it was given.
const portblock = `<primitive id="%[1]s" class="ocf" provider="heartbeat" type="portblock">
<instance_attributes id="%[1]s-params">
<nvpair id="%[1]s-action" name="action" value="%[1]s"/>
<nvpair id="%[1]s-ip" name="ip" value="` + virtualIP + `"/>
<nvpair id="%[1]s-port" name="portno" value="2049"/>
<nvpair id="%[1]s-protocol" name="protocol" value="6"/>%[2]s
</instance_attributes>
<operations><op id="%[1]s-monitor" name="monitor" interval="%[3]s"/></operations>
</primitive>`

// leaseFile is a step that gives Pacemaker's server a lease time and a grace period, in seconds.
const leaseFile = `file nodes /etc/nfs.conf.d/lease.conf
	[nfsd]
	lease-time = %.0f
	grace-time = %.0f

`

// minGracePeriod is that of Haven's agent.
const minGracePeriod = 30 * time.Second

// pacemakerSetUp encloses Pacemaker's group in two portblock resources. The second sends tickle ACKs.
func pacemakerSetUp(lease time.Duration) string {
	const begin, end, early = `<group id="nfs">`, "</group>", "file all /etc/corosync/corosync.conf"
	block := fmt.Sprintf(portblock, "block", "", "30s")
	unblock := fmt.Sprintf(portblock, "unblock", `<nvpair id="tickle" name="tickle_dir" value="`+tickleDir+`"/>`, "10s")
	indent := strings.NewReplacer("\n", "\n\t")
	return strings.NewReplacer(
		begin, begin+indent.Replace(block),
		end, indent.Replace(unblock)+end,
		early, fmt.Sprintf(leaseFile, lease.Seconds(), max(lease, minGracePeriod).Seconds())+early,
	).Replace(pacemakerScenario)
}

// havenTemplate is a scenario for the cluster of docs/how-to/nfs.md. The stock units are enabled and running, as after
// the installation of their packages.
const havenTemplate = `lab kernel
nodes n1 n2
witness w1
client %[1]s
%[3]s
config
	cluster = "nfs"
%[8]s
	[nodes]
	n1 = ["10.77.1.11"]
	n2 = ["10.77.1.12"]
	w1 = { addresses = ["10.77.1.13"], witness = true }
%[2]s
run nodes: SYSTEMCTL_SKIP_SYSV=1 systemctl enable --now rpcbind.service nfs-server.service nfs-client.target
%[4]s
run all: sync
start all
expect within 1m all online
%[5]s
run n1:
	cat >>/etc/haven/haven.toml <<EOF
	[groups]
	nfs = "n1 %[6]s nfs::/srv/nfs/export::10.77.1.0/24 10.77.1.100/24"
	[resources.nfs]
	params = { lease_time = "%[7]v" }
	EOF
	sync /etc/haven/haven.toml # as an editor would, since a power cut follows soon
	haven configure reload
`

// havenSetUp returns the set-up for a storage. timing and tables are added to haven.toml.
func havenSetUp(s storage, clients, timing, tables string, lease time.Duration) string {
	topology := "packages " + s.packages + "\n" + s.topology
	return fmt.Sprintf(havenTemplate, clients, tables+s.config, topology, s.prepare, s.create, s.resources, lease, timing)
}

// chaosTiming allows for five emulated machines on two processors, which can hold a node up for seven seconds.
const chaosTiming = `	keepalive = "1s"
	deadtime = "10s"`

// chaosSetUp returns the set-up of the chaos: a watchdog, and no fence device.
func chaosSetUp(s storage, lease time.Duration) string {
	return havenSetUp(s, strings.Join(writers, " "), chaosTiming, "", lease)
}

const fenceDevice = `	[fencing.strip]
	agent = "fence_strip"
	targets = ["n1", "n2"]
	params = { ip = "10.77.1.1" }
	action = "off"`

func watchdogSetUp(lease time.Duration) string { return havenSetUp(drbdStorage, "c1", "", "", lease) }

func fenceDeviceSetUp(lease time.Duration) string {
	s := drbdStorage
	s.create = createVolume
	return havenSetUp(s, "c1", "", fenceDevice, lease)
}
