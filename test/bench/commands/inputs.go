package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"haven/test/lab/testcluster"
)

var nodes = []string{"n1", "n2", "w1"}

// writeInputs writes the files that the calls name, each with a number of groups or entries.
func writeInputs(dir string, n int) error {
	files := map[string]string{
		"cluster.toml":   runnableCluster(n),
		"more.toml":      runnableCluster(n) + "\n[groups.more]\nline = \"n1 10.79.0.1/32/eth0\"\n",
		"elsewhere.toml": clusterOfOtherMachines(n),
		"ldirectord.cf":  ldirectordFile(n),
		"cib.xml":        pacemakerFile(n),
	}
	for _, node := range []string{"n1", "n2"} {
		files[node+".conf"] = keepalivedFile(n, node)
		files[node+"/ha.cf"] = "node n1\nnode n2\nucast eth0 10.77.1.11\nucast eth0 10.77.1.12\n"
		files[node+"/authkeys"] = "auth 1\n1 sha1 the-secret-of-this-benchmark\n"
		files[node+"/haresources"] = heartbeatFile(n)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// address returns the virtual IP of the i-th group, from 0.
func address(i int) string { return fmt.Sprintf("10.78.%d.%d", i/250, 1+i%250) }

// serviceScript is a script in resource.d that only remembers whether it has been started.
const serviceScript = `#!/bin/sh
case $2 in
start) : >"/run/service-$1" ;;
stop) rm -f "/run/service-$1" ;;
status) if [ -e "/run/service-$1" ]; then echo running; else echo stopped; exit 3; fi ;;
esac
`

// header returns the beginning of a haven.toml. The long deadtime keeps a busy daemon from being taken for dead.
func header() string {
	return "cluster = \"bench\"\ndeadtime = \"20s\"\nmetrics = \"127.0.0.1:9694\"\npage = \"127.0.0.1:9695\"\n" +
		testcluster.NodesSection(nodes, "w1", 1)
}

// runnableCluster returns a haven.toml with the kinds of groups that run in network namespaces. Nothing depends on the
// group g0, which the calls name.
func runnableCluster(n int) string {
	var groups, tables strings.Builder
	for i := range n {
		vip := address(i) + "/32/eth0"
		fmt.Fprintf(&groups, "g%d = ", i)
		switch i % 10 {
		case 1:
			fmt.Fprintf(&groups, "{ line = \"n1 %s app%d\", files = [\"/etc/hosts\"] }\n", vip, i)
			fmt.Fprintf(&tables, "\n[resources.app%d]\nagent = \"Dummy\"\nstop = \"30s\"\n", i)
		case 2:
			fmt.Fprintf(&groups, "{ line = \"n2 Dummy\", after = [\"g%d\"] }\n", i-1)
		case 3:
			fmt.Fprintf(&groups, "\"n2 fd78::%x/128/eth0\"\n", i)
		case 4:
			fmt.Fprintf(&groups, "{ line = \"n1 %s\", apart = [{ group = \"g%d\", weight = 5 }] }\n", vip, i-1)
		case 5:
			fmt.Fprintf(&groups, "{ line = \"n2 %s Dummy\", needs = [\"daemon\"] }\n", vip)
		case 6:
			fmt.Fprintf(&groups, "\"n1 service::%d %s\"\n", i, vip)
		case 7:
			fmt.Fprintf(&groups, "{ line = \"n2 %s\", auto_failback = true }\n", vip)
		case 8:
			groups.WriteString("\"n2 Dummy\"\n")
		case 9:
			fmt.Fprintf(&groups, "{ line = \"n1 %s\", needs = [\"c%d\"] }\n", vip, i)
			fmt.Fprintf(&tables, "\n[checks.c%d]\nfile = \"/etc/hosts\"\n", i)
		default:
			fmt.Fprintf(&groups, "\"n1 %s\"\n", vip)
		}
	}
	return header() + "\n[checks.daemon]\nprocess = \"havend\"\n\n[groups]\n" + groups.String() + tables.String()
}

// clusterOfOtherMachines returns a haven.toml whose disks and services this machine lacks, as an administrator's
// workstation does.
func clusterOfOtherMachines(n int) string {
	var groups, tables strings.Builder
	for i := range n {
		fmt.Fprintf(&groups, "g%d = \"n1 %s/32/eth0 ", i, address(i))
		switch i % 3 {
		case 0:
			fmt.Fprintf(&groups, "Filesystem::/dev/vg/lv%d::/srv/%[1]d::ext4 app%[1]d\"\n", i)
		case 1:
			fmt.Fprintf(&groups, "ipvs::d%d\"\n", i)
			fmt.Fprintf(&tables, "\n[ipvs.d%d]\nvirtual = \"%s:80\"\nservers = [\"10.80.0.1:80\", \"10.80.0.2:80\"]\n", i, address(i))
		case 2:
			fmt.Fprintf(&groups, "web%d\"\n", i)
			fmt.Fprintf(&tables, "\n[resources.web%d]\ncheck = { type = \"http\", port = 8080 }\n", i)
		}
	}
	const fencing = "\n[fencing.operator]\nagent = \"manual\"\ntargets = [\"n1\", \"n2\"]\n"
	return header() + fencing + "\n[groups]\n" + groups.String() + tables.String()
}

func heartbeatFile(n int) string {
	var b strings.Builder
	for i := range n {
		switch i % 3 {
		case 0:
			fmt.Fprintf(&b, "n1 %s/16/eth0\n", address(i))
		case 1:
			fmt.Fprintf(&b, "n2 IPaddr2::%s/16/eth0 service::%d\n", address(i), i)
		case 2:
			fmt.Fprintf(&b, "n1 %s/16/eth0 app%d\n", address(i), i)
		}
	}
	return b.String()
}

// keepalivedFile returns the keepalived.conf of a node. An interface has room for 255 virtual routers.
func keepalivedFile(n int, node string) string {
	var b strings.Builder
	for i := range n {
		if i%3 == 1 {
			fmt.Fprintf(&b, "vrrp_script alive%d {\n  script \"/usr/bin/killall -0 app%[1]d\"\n}\n", i)
		}
		priority := 100
		if node == nodes[i%2] {
			priority = 150
		}
		fmt.Fprintf(&b, "vrrp_instance v%d {\n  interface eth%d\n  virtual_router_id %d\n  priority %d\n", i, i/250, 1+i%250, priority)
		fmt.Fprintf(&b, "  virtual_ipaddress {\n    %s/24\n  }\n", address(i))
		if i%3 == 1 {
			fmt.Fprintf(&b, "  track_script {\n    alive%d\n  }\n", i)
		}
		b.WriteString("}\n")
		if i%3 == 2 {
			fmt.Fprintf(&b, "virtual_server %s 80 {\n  lb_algo rr\n  lb_kind DR\n  protocol TCP\n", address(i))
			b.WriteString("  real_server 10.80.0.1 80 {\n    TCP_CHECK {\n    }\n  }\n}\n")
		}
	}
	return b.String()
}

func ldirectordFile(n int) string {
	var b strings.Builder
	for i := range n {
		port := []int{80, 443, 8080}[i%3]
		fmt.Fprintf(&b, "virtual=%s:%d\n\treal=10.80.0.1:%[2]d gate\n\treal=10.80.0.2:%[2]d gate\n\tprotocol=tcp\n", address(i), port)
		if port == 80 {
			b.WriteString("\tservice=http\n\trequest=\"alive.html\"\n\treceive=\"OK\"\n")
		} else {
			b.WriteString("\tchecktype=connect\n")
		}
	}
	return b.String()
}

func pacemakerFile(n int) string {
	var resources, constraints strings.Builder
	for i := range n {
		vip := fmt.Sprintf(`<primitive id="vip%d" class="ocf" provider="heartbeat" type="IPaddr2">`+
			`<instance_attributes id="vip%[1]d-a"><nvpair id="vip%[1]d-ip" name="ip" value="%s"/></instance_attributes></primitive>`, i, address(i))
		app := fmt.Sprintf(`<primitive id="app%d" class="systemd" type="app%[1]d"/>`, i)
		switch i % 3 {
		case 0:
			fmt.Fprintln(&resources, vip)
			fmt.Fprintf(&constraints, `<rsc_location id="l%d" rsc="vip%[1]d" node="n2" score="100"/>`+"\n", i)
		case 1:
			fmt.Fprintf(&resources, `<group id="g%d">%s%s</group>`+"\n", i, vip, app)
		case 2:
			fmt.Fprintln(&resources, vip+app)
			fmt.Fprintf(&constraints, `<rsc_colocation id="c%d" rsc="app%[1]d" with-rsc="vip%[1]d" score="INFINITY"/>`+
				`<rsc_order id="o%[1]d" first="vip%[1]d" then="app%[1]d"/>`+"\n", i)
		}
	}
	return `<cib><configuration>
<crm_config><cluster_property_set id="options">
<nvpair id="fencing" name="stonith-enabled" value="false"/>
</cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources>
` + resources.String() + "</resources>\n<constraints>\n" + constraints.String() + "</constraints>\n</configuration></cib>\n"
}
