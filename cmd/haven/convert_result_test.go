package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/cmd/haven/internal/clitest"
	"haven/test/support/machine"
)

// run gives a converter a part of its input: lines of a vrrp_instance, the resources of a CIB or of a line of
// haresources, or lines of a virtual service.
func run(t *testing.T, converter, part string, flags ...string) (out, said string, code int) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"k.conf":      "vrrp_instance a {\ninterface eth0\nvirtual_router_id 1\n" + part + "\n}\n",
		"ha.cf":       "node n1 n2\nbcast eth0\nauto_failback off\n",
		"haresources": "n1 " + part + "\n",
		"l.cf":        "virtual=10.0.0.100:80\n    real=10.0.0.21:80 gate\n    " + part + "\n",
		"cib.xml": `<cib><configuration><crm_config><cluster_property_set><nvpair name="stonith-enabled" value="false"/></cluster_property_set>` +
			`</crm_config><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>` + part + `</resources></configuration></cib>`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	args := map[string][]string{
		"keepalived": {"convert", "keepalived", "n1=" + dir + "/k.conf", "n2=" + dir + "/k.conf"},
		"heartbeat":  {"convert", "heartbeat", dir},
		"pacemaker":  {"convert", "pacemaker", dir + "/cib.xml"},
		"ldirectord": {"convert", "ldirectord", dir + "/l.cf"},
	}[converter]
	var stdout, stderr bytes.Buffer
	code = clitest.NewFixture(t, clitest.Office()).Run(t, &stdout, &stderr, append(flags, args...)...)
	return stdout.String(), stderr.String(), code
}

// ocf returns a primitive. Its parameters are given as name=value.
func ocf(agent string, params ...string) string {
	text := `<primitive id="` + agent + `" class="ocf" provider="heartbeat" type="` + agent + `"><instance_attributes>`
	for _, p := range params {
		name, value, _ := strings.Cut(p, "=")
		text += `<nvpair name="` + name + `" value="` + value + `"/>`
	}
	return text + "</instance_attributes></primitive>"
}

const vip = "virtual_ipaddress {\n10.0.0.100/24\n}\n"

func TestUnusableResult(t *testing.T) {
	for _, c := range []struct{ converter, part, why string }{
		{"keepalived", "virtual_ipaddress {\n10.0.0.300\n}\nnotify /bin/true", "left without a virtual IP"},
		{"keepalived", "include /none/addresses.conf", "left without a virtual IP"},
		{"keepalived", "virtual_ipaddress {\n224.0.0.1\n}", "would be invalid"},
		{"heartbeat", "10.0.0.100 Filesystem::/dev/sdb", "would be invalid"},
		{"pacemaker", ocf("IPaddr2", "ip=10.0.0.100") + `<master id="m">` + ocf("pgsql") + "</master>", "pgsql is not converted"},
		{"ldirectord", "emailalert=a@@b", "a@@b"},
	} {
		wantRefusal(t, c.converter, c.part, c.why)
	}
}

// Only the metadata of an installed OCF agent says which parameters it requires.
func TestRequiredParameterIsMissing(t *testing.T) {
	machine.Need(t, "/usr/lib/ocf/resource.d/heartbeat/IPaddr2")
	wantRefusal(t, "pacemaker", ocf("IPaddr2", "nic=eth0"), "ip")
}

// wantRefusal checks that a conversion fails, says why, and prints neither a configuration nor a plan.
func wantRefusal(t *testing.T, converter, part, why string) {
	t.Helper()
	out, said, code := run(t, converter, part)
	if code != 78 || out != "" || strings.Contains(said, "Migration plan") || !strings.Contains(said, why) {
		t.Errorf("%s %q: exit code %d\n%s%s", converter, part, code, out, said)
	}
	out, _, code = run(t, converter, part, "--json")
	if code != 78 || strings.Contains(out, `"plan"`) || strings.Contains(out, "[nodes]\\n") {
		t.Errorf("%s %q: exit code %d\n%s", converter, part, code, out)
	}
}

// TestDefaults compares the defaults of the native agents with what the old programs do. Where they differ, the
// output has the old value, or a warning tells.
func TestDefaults(t *testing.T) {
	const server = vip + "}\nvirtual_server 10.0.0.100 80 {\nprotocol TCP\nreal_server 10.0.0.21 80 {\nHTTP_GET {\n}\n}"
	const storage = "drbddisk::r0 Filesystem::/dev/drbd0::/srv::ext4 10.0.0.100 nfs"
	routes := func(line string) string { return vip + "virtual_routes {\n" + line + "\n}" }
	filesystem := []string{"device=/dev/sdb", "directory=/srv", "fstype=ext4"}
	for _, c := range []struct{ converter, old, part, want, lacks string }{
		{"keepalived", "an address without a mask is a host", "virtual_ipaddress {\n10.0.0.100\n}", "10.0.0.100/32/eth0", ""},
		{"keepalived", "an IPv6 address is a source", "virtual_ipaddress {\nfd00::1/64\n}", "IPsrcaddr", ""},
		{"keepalived", "except a link-local one", "virtual_ipaddress {\nfe80::1/64\n}", "", "IPsrcaddr"},
		{"keepalived", "the kernel chooses a route's source", routes("10.9.0.0/16 via 10.0.0.1"), "::10.0.0.1::src=none", ""},
		{"keepalived", "also without a gateway", routes("10.9.0.0/16 dev eth0"), "::eth0::src=none", "needs"},
		{"keepalived", "a route's interface is tracked", routes("10.9.0.0/16 dev eth1"), `check = "eth1", strict = true`, ""},
		{"keepalived", "except with no_track", routes("10.9.0.0/16 dev eth1 no_track"), "", "needs"},
		{"keepalived", "an IPv6 route has metric 1024", routes("fd09::/64 via fd00::9"), "instead of 1024", "src=none"},
		{"keepalived", "a rule has priority 16384", vip + "virtual_rules {\nfrom 10.0.0.100 table 7\n}", "16384", ""},
		{"keepalived", "unless it has its own", vip + "virtual_rules {\nfrom 10.0.0.100 table 7 priority 9\n}", "", "16384"},
		{"keepalived", "a script runs each second", vip + "}\nvrrp_script s {\nscript /bin/true\n}\nvrrp_instance b {\ntrack_script {\ns\n}\nnotify /n",
			"interval = \"1s\"\ntimeout = \"1s\"", ""},
		{"keepalived", "a director uses NAT", server, `forward = "nat"`, ""},
		{"keepalived", "a server is checked each minute", server, `interval = "1m", timeout = "5s", retry = 1, retry_delay = "3s"`, ""},
		{"keepalived", "a failed server keeps its connections", server, "expire_nodest_conn", ""},
		{"ldirectord", "a failed server keeps its connections", "", "expire_nodest_conn", ""},
		{"ldirectord", "a server may be listed twice", "real=10.0.0.21:80 gate", "is also in line 2", ""},
		{"ldirectord", "the scheduler is wrr", "", `scheduler = "wrr"`, ""},
		{"ldirectord", "a check follows redirects", "", `interval = "10s", timeout = "30s", redirects = true`, ""},
		{"heartbeat", "a failed server keeps its connections", "10.0.0.100 ldirectord::none.cf", "expire_nodest_conn", ""},
		{"heartbeat", "an address gets an alias", "10.0.0.100 cron", "ifconfig", ""},
		{"heartbeat", "except from IPaddr2", "IPaddr2::10.0.0.100 cron", "", "ifconfig"},
		{"heartbeat", "an IPv6 address is a source", "IPv6addr::fd00::1/64", "IPsrcaddr", ""},
		{"heartbeat", "nothing is monitored or times out", "10.0.0.100 cron", "after 60s", ""},
		{"heartbeat", "a delay takes 20s", "Delay", "waited 20s", ""},
		{"heartbeat", "ext4 is not checked", storage, "e2fsck", ""},
		{"heartbeat", "DRBD is promoted alone", storage, "boots alone", ""},
		{"heartbeat", "NFS loses its locks", storage, "nfs::DIRECTORY", ""},
		{"pacemaker", "an IPv6 address is a source", ocf("IPaddr2", "ip=fd00::1", "cidr_netmask=64"), "IPsrcaddr", ""},
		{"pacemaker", "ext4 is not checked", ocf("Filesystem", filesystem...), "e2fsck", ""},
		{"pacemaker", "unless it is asked for", ocf("Filesystem", append(filesystem, "run_fsck=force")...), "", "e2fsck"},
		{"pacemaker", "NFS loses its locks", ocf("nfsserver"), "nfs::DIRECTORY", ""},
		{"pacemaker", "also as a unit", `<primitive id="n" class="systemd" type="nfs-server"/>`, "nfs::DIRECTORY", ""},
	} {
		out, said, code := run(t, c.converter, c.part)
		said, _, _ = strings.Cut(said, "Migration plan")
		if all := out + said; code != 0 || !strings.Contains(all, c.want) || c.lacks != "" && strings.Contains(all, c.lacks) {
			t.Errorf("%s: %s: exit code %d, want %q without %q in\n%s", c.converter, c.old, code, c.want, c.lacks, all)
		}
	}
}
