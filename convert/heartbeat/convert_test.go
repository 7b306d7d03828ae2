package heartbeat

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config/haventoml"
	"haven/config/heartbeat"
	"haven/convert/changeover"
)

// TestConvert: conversion accepts settings that only Heartbeat supports, and reports those
// that it leaves out.
func TestConvert(t *testing.T) {
	const address = "n1 10.0.0.100\n"
	for _, test := range []struct {
		name, hacf, haresources string
		want                    string // expected in the output
		said                    string // in the warnings or the plan
		lost                    string // empty: it is whole
	}{
		{"a bare address is an alias on the way back", base, address, `"n1 10.0.0.100"`, "label $dev:100", ""},
		{"a command that is kept running", base + "respawn hacluster /opt/watch -f\n", address, "",
			`User=hacluster 'ExecStart=/bin/sh -c "exec /opt/watch -f"'`, ""},
		{"a command that must not end", base + "failfast root /opt/watch\n", address, "", "", "failfast"},
		{"logs", base + "logfile /l\ndebug 999\nrespawn root /usr/lib/heartbeat/hbagent\n", address, "", "", ""},
		{"a variable", base + "env A=b\n", address, "", "", "HA_A=b"},
		{"only a serial link", "node n1 n2\nserial /dev/ttyS0\n", address, "", "has no serial links", ""},
		{"a ping host without an address", base + ipfail + "ping nowhere\n", address, "", "", `"nowhere" has no address`},
		{"dopd", base + "respawn hacluster /usr/lib/heartbeat/dopd\n", "n1 drbddisk::r0\n", "", "grep peer-outdater", ""},
		{"another link", base + "tipc eth1\n", address, "", "", "tipc: Haven has no TIPC links"},
		{"an outlet by its name", base + "stonith_host * apcmaster 10.0.9.10 apc apc\n", address,
			"[fencing.operator]\nagent = \"manual\"\ntargets = [\"n1\", \"n2\"]", "", "the agent fence_apc"},
		{"one of two devices", base + "stonith_host * external/ipmi n2 10.0.9.2 admin secret lan param USER\nstonith_host * rps10 /dev/ttyS5 n1 0\n",
			address, "targets = [\"n1\"]", "no supported device can fence n1", "rps10"},
		{"a director", base, "n1 ldirectord::w.cf LVSSyncDaemonSwap::master 10.0.0.100\n", `"n1 ldirectord::w.cf LVSSyncDaemonSwap::master 10.0.0.100"`,
			"/etc/ha.d/resource.d/ldirectord w.cf start", ""},
		{"announcements", base, "n1 10.0.0.100 SendArp::10.0.0.100/eth0 SendArp::10.0.0.7/eth0\n", `"n1 10.0.0.100 SendArp::10.0.0.7/eth0"`,
			"", ""},
		{"addresses", base, "n1 IPaddr::10.0.0.100/24/eth0:1/ 10.0.0.101/255.255.255.0\n", `"n1 IPaddr::10.0.0.100/24/eth0:1 10.0.0.101/24"`, "", ""},
		{"an interface without a mask", base, "n1 IPaddr::10.0.0.100/eth0:1 10.0.0.101//eth0\n",
			`"n1 IPaddr::10.0.0.100/32/eth0:1 10.0.0.101/32/eth0"`, "", ""},
		{"four links", base + "bcast eth1 eth2 eth3\n", address, "", "", "this is link 4"},
		{"mails", base, "n1 MailTo::a@example.org::Failover 10.0.0.100\n", `"n1 MailTo::a@example.org::Failover 10.0.0.100"`, "", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := directory(t, test.hacf, test.haresources, "auth 1\n1 crc\n")
			if err := os.Remove(filepath.Join(dir, "authkeys")); err != nil {
				t.Fatal(err)
			}
			made, err := Convert([]heartbeat.Source{{Dir: dir}}, heartbeat.Options{Node: "n1", Network: pair})
			if err != nil {
				t.Fatal(err)
			}
			made.Complete(t.Context(), changeover.Site{})
			text := haventoml.Format(&made.Cluster)
			if _, err := haventoml.Parse("haven.toml", []byte(text)); err != nil || !strings.Contains(text, test.want) {
				t.Errorf("%v, or %s is missing in\n%s", err, test.want, text)
			}
			if said := made.Warnings.Error() + made.Plan.String(); !strings.Contains(said, test.said) {
				t.Errorf("%s is missing in\n%s", test.said, said)
			}
			if lost := strings.Join(made.Unsupported, "\n"); !strings.Contains(lost, test.lost) || (lost == "") != (test.lost == "") {
				t.Errorf("left out: %q, want %q", lost, test.lost)
			}
		})
	}
}

// TestPacemaker: a cluster with crm on has no haresources, and is sent to the right converter.
func TestPacemaker(t *testing.T) {
	dir := directory(t, base+"crm respawn\nautojoin any\n", "", "")
	if err := os.Remove(filepath.Join(dir, "haresources")); err != nil {
		t.Fatal(err)
	}
	_, err := Convert([]heartbeat.Source{{Dir: dir}}, heartbeat.Options{Network: pair})
	if err == nil || !strings.Contains(err.Error(), "haven convert pacemaker") {
		t.Error(err)
	}
}

// TestNoNeedlessWarning: settings that change nothing about the services cause no warning.
func TestNoNeedlessWarning(t *testing.T) {
	const hacf = "logfile /l\nnode n1 n2\nbcast eth0\nmcast eth0 225.0.0.1 694 1 0\nucast eth0 10.0.0.12\nping 10.0.0.1\nwarntime 99\nhopfudge 1\n"
	made := convertNodes(t, "n1", pair, nodeFiles{"", hacf, "n1 10.0.0.100\nn1 10.0.0.101 SendArp::10.0.0.101/eth0\n"})
	if len(made.Warnings)+len(made.Unsupported) > 0 || made.Cluster.Groups[0].Name != "vip-100" {
		t.Errorf("%v\n%v\n%s", made.Warnings, made.Unsupported, made.Text())
	}
}

type nodeFiles struct{ node, hacf, haresources string }

// convertNodes converts on the node here, or on a machine outside the cluster if that is empty.
func convertNodes(t *testing.T, here string, network fakeNetwork, files ...nodeFiles) *changeover.Conversion {
	t.Helper()
	var sources []heartbeat.Source
	for _, f := range files {
		sources = append(sources, heartbeat.Source{Node: f.node, Dir: directory(t, f.hacf, f.haresources, "")})
	}
	made, err := Convert(sources, heartbeat.Options{Node: here, Network: network})
	if err != nil {
		t.Fatal(err)
	}
	made.Complete(t.Context(), changeover.Site{Node: here, Resolve: network.Resolve})
	if _, err := haventoml.Parse("haven.toml", []byte(made.Text())); err != nil {
		t.Fatalf("%v\n%s", err, made.Text())
	}
	return made
}

func everythingSaid(c *changeover.Conversion) string {
	return fmt.Sprintln(c.Warnings, c.Unsupported, c.Plan)
}

func TestAddressesOfNodes(t *testing.T) {
	const names = "n1 10.0.0.11\nn2 10.0.0.12"
	cable := fakeNetwork{names, "eth0 10.0.0.11/24\neth1 10.1.0.11/24"}
	for _, test := range []struct {
		name, here string
		network    fakeNetwork
		n1, n2     string // the links in each node's file; n2 empty: there is one file, of an unknown node
		want, said string
	}{
		{"each names the other", "", fakeNetwork{}, "ucast eth0 10.0.0.12", "ucast eth0 10.0.0.11", "[10.0.0.11] [10.0.0.12]", ""},
		{"crossed cables", "", fakeNetwork{}, "ucast eth0 10.0.0.12\nucast eth1 10.1.0.12", "ucast eth0 10.1.0.11\nucast eth1 10.0.0.11",
			"[10.0.0.11 10.1.0.11] [10.0.0.12 10.1.0.12]", ""},
		{"a router between them", "", fakeNetwork{}, "ucast eth0 10.9.0.12", "ucast ens3 10.0.0.11", "[10.0.0.11] [10.9.0.12]", ""},
		{"a link that one node lacks", "n1", cable, "bcast eth1 eth0", "bcast eth0", "[10.0.0.11] [10.0.0.12]", "the link on eth1 is omitted"},
		{"a shared file", "", fakeNetwork{}, "ucast eth0 10.0.0.11\nucast eth0 10.0.0.12", "", "[10.0.0.11] [10.0.0.12]", "assumed to belong to n1 and n2"},
		{"a shared file and names", "", fakeNetwork{hosts: names}, "ucast eth0 10.0.0.12\nucast eth0 10.0.0.11", "", "[10.0.0.11] [10.0.0.12]", ""},
		{"whose file is it", "", fakeNetwork{}, "ucast eth0 10.0.0.12", "", "[192.0.2.1] [192.0.2.2]", "[nodes] has placeholders"},
		{"a dedicated cable", "n1", cable, "bcast eth1", "", "[10.1.0.11] [192.0.2.1]", "ssh root@n2 ip -4 -o address show dev eth1 to 10.1.0.0/24"},
		{"other interface names", "n1", cable, "bcast eth1", "bcast ens4", "[10.1.0.11] [192.0.2.1]", "ssh root@n2 ip -4 -o address show dev ens4"},
		{"a dedicated cable, elsewhere", "", cable, "bcast eth1", "", "[192.0.2.1] [192.0.2.2]", "ssh root@n1 ip -4 -o address show dev eth1"},
		{"the clients' network, elsewhere", "", cable, "bcast eth0", "", "[10.0.0.11] [10.0.0.12]", "found by resolving the nodes' names"},
		{"only serial", "", cable, "serial /dev/ttyS0", "", "[10.0.0.11] [10.0.0.12]", "has no serial links"},
	} {
		t.Run(test.name, func(t *testing.T) {
			const head, line = "node n1 n2\n", "n1 10.0.0.100/24/eth0\n"
			files := []nodeFiles{{"", head + test.n1, line}}
			if test.n2 != "" {
				files = []nodeFiles{{"n1", head + test.n1, line}, {"n2", head + test.n2, line}}
			}
			made := convertNodes(t, test.here, test.network, files...)
			if got := fmt.Sprint(made.Cluster.Nodes[0].Addresses, made.Cluster.Nodes[1].Addresses); got != test.want {
				t.Errorf("%s, want %s", got, test.want)
			}
			if said := everythingSaid(made); !strings.Contains(said, test.said) || test.said == "" && len(made.Warnings) > 0 {
				t.Errorf("want %q in\n%s", test.said, said)
			}
		})
	}
}

// TestNodesDiffer: what only one node's files have is kept, or reported.
func TestNodesDiffer(t *testing.T) {
	const line = "n1 10.0.0.100/24/eth0 web\n"
	for _, test := range []struct {
		name, hacf1, hacf2, lines1, lines2 string
		want, said                         string
		complete                           bool
	}{
		{"a script on the backup", "", "", line, "n1 closedr 10.0.0.100/24/eth0 web\n", `"n1 closedr 10.0.0.100/24/eth0 web"`,
			"On n1: Install a script closedr that does nothing", true},
		{"a script on the primary", "", "", line, "n1 10.0.0.100/24/eth0\n", `"n1 10.0.0.100/24/eth0 web"`,
			"On n2: Install a script web that does nothing", true},
		{"interfaces", "", "", line, "n1 10.0.0.100/24/ens3 web\n", `"n1 10.0.0.100/24 web"`, "own interface in the subnet", true},
		{"each prefers itself", "", "", line, "n2 10.0.0.100/24/eth0 web\n", `"n1 10.0.0.100/24/eth0 web"`,
			"prefers n2, but in the output it prefers n1", true},
		{"order", "", "", line, "n1 web 10.0.0.100/24/eth0\n", `"n1 10.0.0.100/24/eth0 web"`, "starts later in this file", true},
		{"two groups in another order", "", "", line + "n2 10.0.0.101 web\n", "n2 10.0.0.101 web\n" + line, `"n2 10.0.0.101 web"`, "", true},
		{"arguments", "", "", "n1 eip::i-1\n", "n1 eip::i-2\n", `"n1 eip::i-1"`,
			"eip::i-2 has other arguments in another node's file, so all nodes get eip::i-1", false},
		{"a virtual IP", "", "", line, line + "n2 10.0.0.101\n", `"n2 10.0.0.101"`, "but Haven starts it on n1 too", false},
		{"a timeout", "deadtime 10\n", "deadtime 20\n", line, line, `deadtime = "10s"`, "deadtime 20", false},
		{"a supervised command", "", "respawn root /opt/watch\n", line, line, "", "On n2: Let systemd keep /opt/watch", true},
		{"fence devices", "stonith_host n1 external/ipmi n2 10.0.9.2 u p\n", "stonith_host n2 external/ipmi n1 10.0.9.1 u p\n", line, line,
			"[fencing.external-ipmi-n1]", "", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			made := convertNodes(t, "n1", pair, nodeFiles{"n1", base + test.hacf1, test.lines1}, nodeFiles{"n2", base + test.hacf2, test.lines2})
			if text := made.Text(); !strings.Contains(text, test.want) || strings.Contains(text, "operator") {
				t.Errorf("want %s in\n%s", test.want, text)
			}
			if said := everythingSaid(made); !strings.Contains(said, test.said) || (len(made.Unsupported) == 0) != test.complete {
				t.Errorf("want %q in\n%s", test.said, said)
			}
		})
	}
}

// TestTemplates: what is wrong with a line of a template is put down to the template.
func TestTemplates(t *testing.T) {
	for word, files := range map[string][2]string{
		"{{ vip }}":   {base, "n1 {{ vip }}\n"},
		"${IP:-none}": {base, "n1 ${IP:-none}\n"},
		"<VIP>":       {base, "n1 IPaddr::<VIP>/24\n"},
		"<NIC>":       {base + "ucast <NIC> 10.0.0.12\n", "n1 10.0.0.100\n"},
		"{{ port }}":  {base + "udpport {{ port }}\n", "n1 10.0.0.100\n"},
	} {
		l, err := Convert([]heartbeat.Source{{Dir: directory(t, files[0], files[1], goodKeys)}}, heartbeat.Options{Node: "n1", Network: pair})
		if err == nil {
			err = l.Warnings
		}
		if !strings.Contains(err.Error(), "a template, in which "+word+" is a placeholder") {
			t.Errorf("%s: %v", word, err)
		}
	}
}

// Parts of Heartbeat's files.
const (
	base     = "node n1 n2\nbcast eth0\nauto_failback on\n"
	ipfail   = "respawn hacluster /usr/lib/heartbeat/ipfail\n"
	goodKeys = "auth 1\n1 sha1 not-for-the-terminal\n"
)

// fakeNetwork has lines such as "n1 10.0.0.11" in hosts, and "eth0 10.0.0.11/24" in interfaces.
type fakeNetwork struct{ hosts, interfaces string }

// pair is n1 and n2 on eth0, seen from n1.
var pair = fakeNetwork{"n1 10.0.0.11\nn2 10.0.0.12", "eth0 10.0.0.11/24"}

func (f fakeNetwork) Resolve(_ context.Context, name string) ([]netip.Addr, error) {
	return lookup(f.hosts, name, netip.MustParseAddr)
}

func (f fakeNetwork) Prefixes(iface string) ([]netip.Prefix, error) {
	return lookup(f.interfaces, iface, netip.MustParsePrefix)
}

func lookup[T any](table, key string, parse func(string) T) ([]T, error) {
	for line := range strings.SplitSeq(table, "\n") {
		if value, ok := strings.CutPrefix(line, key+" "); ok {
			return []T{parse(value)}, nil
		}
	}
	return nil, fmt.Errorf("%s not found", key)
}

// directory writes the three files, authkeys with mode 0600.
func directory(t testing.TB, hacf, haresources, authkeys string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"ha.cf": hacf, "haresources": haresources, "authkeys": authkeys} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
