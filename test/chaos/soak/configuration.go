package main

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
)

var (
	nodes   = []string{"n1", "n2"}
	members = []string{"n1", "n2", witness}
)

const witness = "w1"

// group is a resource group, with its first virtual IP.
type group struct {
	name    string
	address netip.Addr
}

var (
	web     = group{"web", netip.MustParseAddr("10.77.1.100")} // has the service
	gateway = group{"gateway", netip.MustParseAddr("10.77.1.101")}
)

// roleFile is written by the hooks of web, and has the name of the last one.
const roleFile = "/run/role"

// configuration is the part of haven.toml that the applies change.
type configuration struct {
	revision  int  // the number of applies so far
	secondVIP bool // of gateway
	slowCheck bool
	guest     *group // comes and goes, each time under a new name
}

func (c configuration) groups() []group { return append(c.addressGroups(), web) }

// addressGroups returns the groups that have only virtual IPs.
func (c configuration) addressGroups() []group {
	if c.guest == nil {
		return []group{gateway}
	}
	return []group{gateway, *c.guest}
}

// next returns the configuration with one typical change.
func (c configuration) next() configuration {
	c.revision++
	switch c.revision % 4 {
	case 0:
		c.slowCheck = !c.slowCheck
	case 1:
		c.guest = &group{fmt.Sprint("guest", c.revision), netip.MustParseAddr("10.77.1.103")}
	case 2:
		c.secondVIP = !c.secondVIP
	case 3:
		c.guest = nil
	}
	return c
}

const configurationText = `cluster = "soak"
warntime = %[1]q
realtime = %[2]t
auto_failback = false
%[3]s
[checks.ready]
file = "/etc/ready"
interval = %[4]q

[resources.site]
agent = "exec"
params = { command = "exec %[5]s %[6]s" }
check = { type = "http", port = %[7]d, path = "/", interval = %[4]q }

[groups.web]
line = "n1 10.77.1.100/24 fd77:1::100/64 site"
needs = ["ready"]
hooks = { start = %[8]s, stop = %[8]s }

[groups.gateway]
line = "n2 10.77.1.101/24%[9]s"
`

// text returns the haven.toml. program is the path of this program.
func (c configuration) text(program string) string {
	// No file equals a recent one, which the cluster would recognize.
	warntime := time.Second + time.Duration(c.revision%500)*time.Millisecond
	checkInterval := time.Second
	if c.slowCheck {
		checkInterval = 2 * time.Second
	}
	secondVIP := ""
	if c.secondVIP {
		secondVIP = " 10.77.1.102/24"
	}
	hook := fmt.Sprintf(`["/bin/sh", "-c", "echo $HAVEN_HOOK >%s"]`, roleFile)

	var b strings.Builder
	fmt.Fprintf(&b, configurationText, warntime, lab.Realtime(), testcluster.NodesSection(members, witness, 2),
		checkInterval, program, serviceCommand, servicePort, hook, secondVIP)
	if c.guest != nil {
		fmt.Fprintf(&b, "\n[groups.%s]\nline = \"n1 %s/24\"\n", c.guest.name, c.guest.address)
	}
	return b.String()
}

// With the argument serviceCommand, this program is the service of web.
const (
	serviceCommand = "serve"
	servicePort    = 8080
)

// serve answers HTTP with the name of its node. It returns only on an error.
func serve() error {
	name, err := os.Hostname()
	if err != nil {
		return err
	}
	answer := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) }
	server := http.Server{Addr: fmt.Sprint(":", servicePort), Handler: http.HandlerFunc(answer), ReadHeaderTimeout: time.Minute}
	return server.ListenAndServe()
}
