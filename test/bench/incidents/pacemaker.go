package main

import "haven/test/bench/corosync"

// Pacemaker has no HTTP check for a systemd unit, and its agent for nginx does not use the unit. This agent controls the
// unit, and its monitor is the health check. It accepts a unit that is starting or stopping, so that Pacemaker leaves a
// restart by hand alone.
const pacemakerServiceAgent = `file all /usr/lib/ocf/resource.d/bench/nginx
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
    stop) systemctl stop nginx || exit 1 ;;
    monitor)
        sleep 2 >/dev/null 2>&1 &
        probe || { wait; probe; } ;;
    meta-data) echo '<resource-agent name="nginx"><version>1.1</version><parameters/><actions/></resource-agent>' ;;
    *) exit 3 ;;
    esac
`

// This agent sets a node attribute as ocf:pacemaker:ping does, but with the probe and the timing of the other setups.
const pacemakerRouterAgent = `file all /usr/lib/ocf/resource.d/bench/router
    #!/bin/sh
    probe() { ` + probeRouter + ` >/dev/null; }
    update() {
        if probe || probe; then score=1000; else score=0; fi
        read -r previous </run/router-score
        [ "$score" = "$previous" ] && return
        attrd_updater --name pingd --update $score && echo $score >/run/router-score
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
	pacemakerService = `<primitive id="nginx" class="ocf" provider="bench" type="nginx">` +
		`<operations><op id="nginx-monitor" name="monitor" interval="2s"/></operations>` +
		`</primitive>`
)

var (
	pacemaker = newPacemaker("pacemaker", `<group id="web">`+pacemakerAddress+pacemakerService+`</group>`, "")

	// The optional order lets a node that shuts down remove the address before it stops nginx.
	pacemakerClone = newPacemaker("pacemaker-clone",
		`<group id="web">`+pacemakerAddress+`</group><clone id="nginx-clone">`+pacemakerService+`</clone>`,
		`<rsc_colocation id="with-nginx" rsc="web" with-rsc="nginx-clone" score="INFINITY"/>`+
			`<rsc_order id="after-nginx" first="nginx-clone" then="web" kind="Optional"/>`)
)

// newPacemaker returns a setup with the given resources and constraints in XML. The group "web" must have the address.
//
// The stickiness and the timeout are those of "Clusters from Scratch". The group prefers a node that reaches the router,
// as in "Pacemaker Explained". Throttling is off, because each node would see the load of all sites.
func newPacemaker(name, resources, constraints string) setup {
	start := func(links int) string {
		return withoutHaven + pacemakerServiceAgent + pacemakerRouterAgent + corosync.StartPacemaker(links) + `file n1 /root/web.xml
    <configuration>
      <resources>
        ` + resources + `
        <clone id="router-clone">
          <primitive id="router" class="ocf" provider="bench" type="router">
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
run nodes: attrd_updater --name pingd --update 1000 # otherwise the node that pings first would get the group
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
