package main

import (
	"fmt"
	"time"

	"haven/test/bench/corosync"
)

// manager moves the address between n1 and n2, on both of which the proxies run. ready and move are scripts for a node.
type manager struct {
	name  string
	setUp string // steps of a scenario
	ready string // succeeds when the node can give or take the address
	move  string // moves the address from this node to $other

	keepsConnections bool // the benchmark fails if clients lose anything
}

// haven returns Haven with a drain_timeout, or with the default if limit is 0.
func haven(limit time.Duration) manager {
	var setting string
	if limit > 0 {
		setting = fmt.Sprintf("drain_timeout = %q", limit)
	}
	return manager{
		name: "Haven",
		setUp: `config
    cluster = "bench"
    [nodes]
    n1 = ["10.77.1.11"]
    n2 = ["10.77.1.12"]
    w1 = { addresses = ["10.77.1.13"], witness = true }
    [groups.web]
    line = "n1 ` + address + `/24 nginx haproxy"
    ` + setting + `
    [resources.nginx]
    everywhere = true
    [resources.haproxy]
    everywhere = true
start all
`,
		ready:            "haven status | grep -q 'can take over'",
		move:             "haven resource move web $other",
		keepsConnections: true,
	}
}

const startWithoutHaven = `run all: systemctl disable havend
run nodes: systemctl enable --now nginx haproxy
`

// keepalived has no command for a move. An owner that stops tells its peer to take over, and does not preempt afterwards.
var keepalived = manager{
	name: "keepalived",
	setUp: startWithoutHaven + `file nodes /etc/keepalived/keepalived.conf
    vrrp_instance web {
        interface eth0
        state BACKUP
        nopreempt
        priority 254
        virtual_router_id 51
        virtual_ipaddress {
            ` + address + `/24
        }
    }
file nodes /etc/systemd/system/keepalived.service.d/proxies.conf
    [Unit]
    After=nginx.service haproxy.service
run nodes: systemctl daemon-reload && systemctl enable keepalived
run n1: systemctl start keepalived
expect within 2m n1: ` + hasAddress + `
run n2: systemctl start keepalived
`,
	ready: "systemctl is-active keepalived",
	move:  "systemctl reset-failed keepalived; systemctl restart keepalived",
}

// pacemaker manages only the address, which is its quickest move.
var pacemaker = manager{
	name: "Pacemaker",
	setUp: startWithoutHaven + `file nodes /etc/systemd/system/pacemaker.service.d/proxies.conf
    [Unit]
    After=nginx.service haproxy.service
run nodes: systemctl daemon-reload
` + corosync.StartPacemaker(1) + `file n1 /root/web.xml
    <configuration>
      <resources>
        <primitive id="web" class="ocf" provider="heartbeat" type="IPaddr2">
          <meta_attributes id="m"><nvpair id="m1" name="resource-stickiness" value="100"/></meta_attributes>
          <instance_attributes id="a">
            <nvpair id="a1" name="ip" value="` + address + `"/>
            <nvpair id="a2" name="cidr_netmask" value="24"/>
          </instance_attributes>
          <operations><op id="o" name="monitor" interval="10s"/></operations>
        </primitive>
      </resources>
      <constraints>
        <rsc_location id="witness" rsc="web" node="w1" score="-INFINITY" resource-discovery="never"/>
      </constraints>
    </configuration>
run n1: crm_attribute --name load-threshold --update 0% && cibadmin --modify --scope configuration --xml-file /root/web.xml
`,
	ready: corosync.Joined + " && crm_resource --resource web --clear && crm_resource --wait",
	move:  "crm_resource --resource web --move --node $other",
}
