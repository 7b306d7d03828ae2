package main

import (
	"fmt"
	"time"

	"haven/test/bench/corosync"
)

// Pacemaker has no HTTP check for a systemd unit, and its agent for nginx does not use the unit. This agent controls the
// unit, and its monitor is the health check. It accepts a unit that is starting or stopping, so that Pacemaker leaves a
// restart by hand alone.
//
// As with Pacemaker's own support for units, a shutdown leaves the stop to Pacemaker. The agent's stop ignores that
// order, or it would wait for Pacemaker to end.
const pacemakerServiceAgent = `file all /etc/systemd/system/nginx.service.d/pacemaker.conf
    [Unit]
    Before=pacemaker.service
run all: systemctl daemon-reload
file all /usr/lib/ocf/resource.d/bench/nginx
    #!/bin/sh
    probe() {
        ` + probeHomePage + ` && return
        case $(systemctl is-active nginx) in
        active) return 1 ;;
        inactive | failed) exit 7 ;;
        esac
    }
    case $1 in
    start) systemctl start nginx || exit 1 ;;
    stop) systemctl stop --job-mode=ignore-dependencies nginx || exit 1 ;;
    monitor)
        sleep 2 >/dev/null 2>&1 &
        probe || { wait; probe; } ;;
    meta-data) echo '<resource-agent name="nginx"><version>1.1</version><parameters/><actions/></resource-agent>' ;;
    *) exit 3 ;;
    esac
`

// This agent sets a node attribute as ocf:pacemaker:ping does, but with the probe and the timing of the other setups.
// A recurring monitor writes only a change, because a write every second on all sites would overload the machine.
const pacemakerRouterAgent = `file all /usr/lib/ocf/resource.d/bench/router
    #!/bin/sh
    probe() { ` + probeRouter + ` >/dev/null; }
    update() {
        if probe || probe; then score=1000; else score=0; fi
        read -r previous </run/router-score
        [ "$score" = "$previous" ] && [ "${OCF_RESKEY_CRM_meta_interval:-0}" != 0 ] && return
        attrd_updater --name pingd --update $score --delay "$OCF_RESKEY_dampen" && echo $score >/run/router-score
    }
    case $1 in
    start) echo none >/run/router-score; update || exit 1 ;;
    stop) rm -f /run/router-score ;;
    monitor) test -e /run/router-score || exit 7; update || exit 1 ;;
    meta-data) echo '<resource-agent name="router"><version>1.1</version><parameters/><actions/></resource-agent>' ;;
    *) exit 3 ;;
    esac
`

const (
	pacemakerAddress = `<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">` +
		`<instance_attributes id="address-params">` +
		`<nvpair id="address-ip" name="ip" value="` + serviceAddress + `"/>` +
		`<nvpair id="address-netmask" name="cidr_netmask" value="24"/>` +
		`</instance_attributes>` +
		`<operations><op id="address-monitor" name="monitor" interval="10s"/></operations>` +
		`</primitive>`
	// The threshold and the timeout are the example of "Pacemaker Explained", in "Failure Response": one restart, and
	// then a failover. That book also calls a timeout of hours reasonable, but the service would stay stopped for that
	// long after a false alarm on all nodes.
	pacemakerService = `<primitive id="nginx" class="ocf" provider="bench" type="nginx">` +
		`<meta_attributes id="nginx-meta">` +
		`<nvpair id="nginx-threshold" name="migration-threshold" value="2"/>` +
		`<nvpair id="nginx-expiry" name="failure-timeout" value="60s"/>` +
		`</meta_attributes>` +
		`<operations><op id="nginx-monitor" name="monitor" interval="2s"/></operations>` +
		`</primitive>`
)

const (
	// tickleDir is where portblock records the clients' connections. The hosts share it, and no incident affects it.
	tickleDir = "/srv/tickle"
	// portblockInterval is how often portblock records them. The agent advises this interval.
	portblockInterval = 10 * time.Second
)

// pacemakerGroup returns the group "web", with the resources between two of the agent portblock. The second sends
// tickle ACKs after a move, so that the client need not wait for its timeout.
func pacemakerGroup(resources string) string {
	tickle := `<nvpair id="unblock-tickle" name="tickle_dir" value="` + tickleDir + `"/>`
	return `<group id="web">` + portblock("block", "") + resources + portblock("unblock", tickle) + `</group>`
}

// portblock returns a resource of that agent. It names TCP by number, because the agent looks for this parameter in
// the output of iptables, which has numbers in Debian 12.
func portblock(action, moreParameters string) string {
	return fmt.Sprintf(`<primitive id="%[1]s" class="ocf" provider="heartbeat" type="portblock">`+
		`<instance_attributes id="%[1]s-params">`+
		`<nvpair id="%[1]s-action" name="action" value="%[1]s"/>`+
		`<nvpair id="%[1]s-ip" name="ip" value="%[2]s"/>`+
		`<nvpair id="%[1]s-port" name="portno" value="80"/>`+
		`<nvpair id="%[1]s-protocol" name="protocol" value="6"/>%[3]s`+
		`</instance_attributes>`+
		`<operations><op id="%[1]s-monitor" name="monitor" interval="%[4]s"/></operations>`+
		`</primitive>`, action, serviceAddress, moreParameters, portblockInterval)
}

// routerDampening lets all nodes notice a common fault of the router, or its end, before the service is stopped for a
// move. Haven waits as long.
const routerDampening = 3 * time.Second

var (
	pacemaker = newPacemaker("pacemaker", routerDampening, pacemakerGroup(pacemakerAddress+pacemakerService), "")

	// An address alone moves without dampening, as in the other setups. The optional order lets a node that shuts down
	// remove the address before it stops nginx.
	pacemakerClone = newPacemaker("pacemaker-clone", 0,
		pacemakerGroup(pacemakerAddress)+`<clone id="nginx-clone">`+pacemakerService+`</clone>`,
		`<rsc_colocation id="with-nginx" rsc="web" with-rsc="nginx-clone" score="INFINITY"/>`+
			`<rsc_order id="after-nginx" first="nginx-clone" then="web" kind="Optional"/>`)
)

// newPacemaker returns a setup with the given resources and constraints in XML. The group "web" must have the address.
//
// The stickiness and the timeout are those of "Clusters from Scratch". The group prefers a node that reaches the
// router, as in "Pacemaker Explained". Throttling is off, because each node would see the load of all sites. Fencing is
// off, because a container has no fence device.
func newPacemaker(name string, dampen time.Duration, resources, constraints string) setup {
	start := func(links int) string {
		return withoutHaven + pacemakerServiceAgent + pacemakerRouterAgent + corosync.StartPacemaker(links) + `file n1 /root/web.xml
    <configuration>
      <resources>
        ` + resources + `
        <clone id="router-clone">
          <primitive id="router" class="ocf" provider="bench" type="router">
            <instance_attributes id="router-params"><nvpair id="router-dampen" name="dampen" value="` + dampen.String() + `"/></instance_attributes>
            <operations><op id="router-monitor" name="monitor" interval="1s"/></operations>
          </primitive>
        </clone>
      </resources>
      <constraints>
        <rsc_location id="prefer" rsc="web" node="n1" score="50"/>
        <rsc_location id="witness" rsc-pattern=".*" node="w1" score="-INFINITY" resource-discovery="never"/>
        <rsc_location id="connected" rsc="web">
          <rule id="by-router" score-attribute="pingd"><expression id="has-pingd" attribute="pingd" operation="defined"/></rule>
        </rsc_location>
        ` + constraints + `
      </constraints>
      <rsc_defaults>
        <meta_attributes id="resource-defaults"><nvpair id="stickiness" name="resource-stickiness" value="100"/></meta_attributes>
      </rsc_defaults>
      <op_defaults>
        <meta_attributes id="operation-defaults"><nvpair id="timeout" name="timeout" value="240s"/></meta_attributes>
      </op_defaults>
    </configuration>
run nodes: attrd_updater --name pingd --update 1000 --delay ` + dampen.String() + ` # otherwise the node that pings first would get the group
run n1:
    crm_attribute --name load-threshold --update 0%
    cibadmin --modify --scope configuration --xml-file /root/web.xml`
	}
	return setup{
		name:   name,
		title:  "Pacemaker",
		hosts:  "nodes n1 n2\nwitness w1",
		start:  start,
		units:  "corosync pacemaker",
		move:   "crm_resource --resource web --move --node n2",
		status: "timeout 10 crm_mon --one-shot --inactive --failcounts",
	}
}
