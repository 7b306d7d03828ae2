package main

import (
	"fmt"
	"strings"

	"haven/test/bench/corosync"
)

// setup is one way to keep nginx available at the service address. All setups run Debian's unit with the same site. A
// health check asks for the home page every 2 s, waits 3 s for an answer, and fails after two failed probes.
type setup struct {
	name   string // for flags and files
	title  string
	hosts  string                 // lines of a scenario
	start  func(links int) string // returns steps of a scenario
	units  string                 // the systemd units of the cluster software
	move   string                 // a script for the owner that moves the service to the standby
	status string                 // a script that prints the state, for the logs
}

var setups = []setup{single, keepalived, pacemaker, haven}

// scenario returns the scenario that builds a site for an incident.
func (s setup) scenario(i incident) string {
	links := 1
	if i.hasSecondLink {
		links = 2
	}
	var proxied string
	if i.proxied != "" {
		proxied = fmt.Sprintf("location %s { proxy_pass http://%s:%d; }", i.proxied, clientHost, pagesPort)
	}
	return fmt.Sprintf(`lab systemd
%[1]s
client %[2]s
links %[3]d
packages %[4]s
file nodes /etc/nginx/sites-available/default
    server {
        listen 80;
        root /var/www/html;
        index index.nginx-debian.html;
        location = /events { proxy_pass http://%[2]s:%[5]d; proxy_buffering off; }
        %[6]s
    }
run nodes: echo shop >/var/www/html/shop.html
%[7]s
run n1 within 5m: until %[8]s && systemctl is-active nginx; do sleep 2; done
`, s.hosts, clientHost, links, packages, eventsPort, proxied, s.start(links), hasAddress)
}

const withoutHaven = "run all: systemctl disable havend\n"

var single = setup{
	name:  "single",
	title: "one server",
	hosts: "nodes n1",
	start: func(int) string {
		return withoutHaven + `file n1 /etc/systemd/system/address.service
    [Service]
    Type=oneshot
    RemainAfterExit=yes
    ExecStart=/bin/ip address add ` + serviceAddress + `/24 dev eth0
    [Install]
    WantedBy=multi-user.target
run n1: systemctl enable --now address nginx`
	},
}

// keepalived starts no services, so nginx runs on both nodes. The script has the weight, fall and rise of the sample
// keepalived.conf.vrrp.localcheck. With a weight, a check that fails on both nodes leaves the address where it is.
var keepalived = setup{
	name:  "keepalived",
	title: "keepalived",
	hosts: "nodes n1 n2",
	start: func(int) string {
		return withoutHaven + keepalivedFile(owner, "MASTER", 100) + keepalivedFile(standby, "BACKUP", 98) +
			"run nodes: systemctl enable --now nginx keepalived"
	},
	units: "keepalived",
	move:  "systemctl stop keepalived",
}

func keepalivedFile(node, state string, priority int) string {
	return fmt.Sprintf(`file %s /etc/keepalived/keepalived.conf
    global_defs {
        enable_script_security
        script_user nobody nogroup
    }
    vrrp_script home_page {
        script "/usr/bin/curl -fsm 3 -o /dev/null http://127.0.0.1/"
        interval 2
        timeout 3
        weight -4
        fall 2
        rise 2
    }
    vrrp_instance web {
        interface eth0
        state %s
        priority %d
        virtual_router_id 51
        virtual_ipaddress {
            %s/24
        }
        track_script {
            home_page
        }
    }
`, node, state, priority, serviceAddress)
}

// Pacemaker only asks systemd about a unit, and its agent for nginx does not use the unit. So the health check is a
// resource of its own, whose failures count as those of its container, nginx. As with the agent for nginx, a start does
// not wait for the check.
const pacemakerCheck = `file all /usr/lib/ocf/resource.d/bench/page
    #!/bin/sh
    probe() { curl -fsm 3 -o /dev/null http://127.0.0.1/; }
    case $1 in
    start) touch /run/page-check ;;
    stop) rm -f /run/page-check ;;
    monitor)
        test -e /run/page-check || exit 7
        sleep 2 >/dev/null 2>&1 &
        probe || { wait; probe; } || exit 1 ;;
    meta-data) echo '<resource-agent name="page"><version>1.1</version><parameters/><actions/></resource-agent>' ;;
    *) exit 3 ;;
    esac
`

// With a second link the heartbeats say nothing about the clients' network. "Pacemaker Explained" teaches a ping
// resource for that.
const (
	pacemakerPing = `<clone id="ping-clone"><primitive id="ping" class="ocf" provider="pacemaker" type="ping">` +
		`<instance_attributes id="ping-params"><nvpair id="ping-hosts" name="host_list" value="` + clientHost + `"/></instance_attributes>` +
		`<operations><op id="ping-monitor" name="monitor" interval="10s"/></operations></primitive></clone>`
	pacemakerPingRule = `<rsc_location id="connected" rsc="web"><rule id="unconnected" score="-INFINITY" boolean-op="or">` +
		`<expression id="no-pingd" attribute="pingd" operation="not_defined"/>` +
		`<expression id="low-pingd" attribute="pingd" operation="lt" value="1"/></rule></rsc_location>`
)

// pacemaker has the stickiness and the timeout of "Clusters from Scratch", and the failure limits of the example in
// "Pacemaker Explained". Its throttling is off, because each node would see the load of all sites.
var pacemaker = setup{
	name:  "pacemaker",
	title: "Pacemaker",
	hosts: "nodes n1 n2\nwitness w1",
	start: func(links int) string {
		var ping, pingRule string
		if links > 1 {
			ping, pingRule = pacemakerPing, pacemakerPingRule
		}
		return withoutHaven + pacemakerCheck + corosync.StartPacemaker(links) + `file n1 /root/web.xml
    <configuration>
      <resources>
        <group id="web">
          <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
            <instance_attributes id="address-params">
              <nvpair id="address-ip" name="ip" value="` + serviceAddress + `"/>
              <nvpair id="address-netmask" name="cidr_netmask" value="24"/>
            </instance_attributes>
            <operations><op id="address-monitor" name="monitor" interval="10s"/></operations>
          </primitive>
          <primitive id="nginx" class="systemd" type="nginx">
            <operations><op id="nginx-monitor" name="monitor" interval="2s"/></operations>
          </primitive>
          <primitive id="page" class="ocf" provider="bench" type="page">
            <meta_attributes id="page-meta"><nvpair id="page-container" name="container" value="nginx"/></meta_attributes>
            <operations><op id="page-monitor" name="monitor" interval="2s"/></operations>
          </primitive>
        </group>
        ` + ping + `
      </resources>
      <constraints>
        <rsc_location id="prefer" rsc="web" node="n1" score="50"/>
        <rsc_location id="witness" rsc-pattern=".*" node="w1" score="-INFINITY" resource-discovery="never"/>
        ` + pingRule + `
      </constraints>
      <rsc_defaults>
        <meta_attributes id="resource-defaults">
          <nvpair id="stickiness" name="resource-stickiness" value="100"/>
          <nvpair id="threshold" name="migration-threshold" value="2"/>
          <nvpair id="expiry" name="failure-timeout" value="60s"/>
        </meta_attributes>
      </rsc_defaults>
      <op_defaults>
        <meta_attributes id="operation-defaults"><nvpair id="timeout" name="timeout" value="240s"/></meta_attributes>
      </op_defaults>
    </configuration>
run n1:
    crm_attribute --name load-threshold --update 0%
    cibadmin --modify --scope configuration --xml-file /root/web.xml
run n1 within 5m: until test -e /run/page-check; do sleep 1; done`
	},
	units:  "corosync pacemaker",
	move:   "crm_resource --resource web --move --node n2",
	status: "timeout 10 crm_mon --one-shot --inactive --failcounts",
}

// haven has the configuration of docs/start/first-cluster.md.
var haven = setup{
	name:  "haven",
	title: "Haven",
	hosts: "nodes n1 n2\nwitness w1",
	start: func(links int) string {
		return fmt.Sprintf(`config
    cluster = "bench"
    [nodes]
    n1 = %s
    n2 = %s
    w1 = { addresses = %s, witness = true }
    [groups]
    web = "n1 %s/24 nginx"
    [resources.nginx]
    check = { type = "http" }
start all
expect within 2m all online`, addressList(11, links), addressList(12, links), addressList(13, links), serviceAddress)
	},
	units:  "havend",
	move:   "haven resource move web n2",
	status: "haven status",
}

// addressList returns the addresses of a host on each link, as a TOML array.
func addressList(lastByte, links int) string {
	var list []string
	for link := range links {
		list = append(list, fmt.Sprintf(`"10.77.%d.%d"`, link+1, lastByte))
	}
	return "[" + strings.Join(list, ", ") + "]"
}
