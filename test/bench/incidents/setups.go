package main

import (
	"fmt"
	"slices"
	"strings"
)

// setup is one way to keep nginx available at the service address. All setups run Debian's unit with the same site.
//
// All clusters have the same two health checks, and each check fails after two failed probes. One asks for the home
// page every 2 s, and waits 3 s for an answer. The other sends three pings to the router every second, and waits 1 s
// for any answer. The client's host stands for the router.
type setup struct {
	name   string // for flags and files
	title  string
	hosts  string                 // lines of a scenario
	start  func(links int) string // returns steps of a scenario
	units  string                 // the systemd units of the cluster software
	move   string                 // a script for the owner that moves the service address to the standby
	status string                 // a script that prints the state, for the logs
	// handBack is a script for the standby, or "". It returns the address if the load of building the other sites has
	// made a check of the owner time out.
	handBack string
}

// comparison is a set of setups that run the service in the same way.
type comparison struct {
	place       string // where nginx runs, as in "on one node"
	isOnOneNode bool
	peers       []setup
	haven       setup
}

func (c comparison) setups() []setup { return append(slices.Clone(c.peers), c.haven) }

// unavoidable returns the downtime that no setup of the comparison can avoid in an incident.
func (c comparison) unavoidable(i incident) downtime {
	if i.unavoidable.onlyOnOneNode && !c.isOnOneNode {
		return downtime{}
	}
	return i.unavoidable.downtime
}

var (
	onAllNodes = comparison{place: "on both nodes", peers: []setup{keepalived, pacemakerClone}, haven: havenEverywhere}
	onOneNode  = comparison{place: "on one node", isOnOneNode: true, peers: []setup{pacemaker}, haven: haven}

	comparisons = []comparison{onAllNodes, onOneNode}
	setups      = slices.Concat([]setup{single}, onAllNodes.setups(), onOneNode.setups())
)

const (
	routerAddress = "10.77.1.1"

	// The peers run these commands as their probes. Haven's probes are built in.
	probeHomePage = "/usr/bin/curl -fsm 3 -o /dev/null http://127.0.0.1/"
	probeRouter   = "/usr/bin/ping -nq -c 1 -i 0.34 -w 1 " + routerAddress
)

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
run %[2]s: ip address add %[9]s/24 dev eth0
%[7]s
run n1 within 5m: until %[8]s && systemctl is-active nginx; do sleep 2; done
`, s.hosts, clientHost, links, packages, eventsPort, proxied, s.start(links), hasAddress, routerAddress)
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

var (
	havenEverywhere = newHaven("haven-everywhere", true)
	haven           = newHaven("haven", false)
)

// fetchGroup brings the group to the owner. While many sites are being built, the standby's checks may pass first.
const fetchGroup = "until sleep 2; " + hasAddress + "; do haven resource move web n1 || true; haven resource clear web; done"

// newHaven returns the configuration of docs/start/first-cluster.md, with or without its last step. The check of the
// router is that of docs/how-to/change-configuration.md.
func newHaven(name string, everywhere bool) setup {
	start := func(links int) string {
		return fmt.Sprintf(`config
    cluster = "bench"
    [nodes]
    n1 = %s
    n2 = %s
    w1 = { addresses = %s, witness = true }
    [groups]
    web = { line = "n1 %s/24 nginx", needs = ["router"] }
    [resources.nginx]
    check = { type = "http" }
    everywhere = %t
    [checks.router]
    type = "ping"
    address = "%s"
    interval = "1s"
    timeout = "1s"
    fall = 2
start all
expect within 2m all online
run n1 within 2m: %s`,
			addressList(11, links), addressList(12, links), addressList(13, links), serviceAddress, everywhere, routerAddress, fetchGroup)
	}
	return setup{
		name:   name,
		title:  "Haven",
		hosts:  "nodes n1 n2\nwitness w1",
		start:  start,
		units:  "havend",
		move:   "haven resource move web n2",
		status: "haven status",
	}
}

// addressList returns the addresses of a host on each link, as a TOML array.
func addressList(lastByte, links int) string {
	var list []string
	for link := range links {
		list = append(list, fmt.Sprintf(`"10.77.%d.%d"`, link+1, lastByte))
	}
	return "[" + strings.Join(list, ", ") + "]"
}
