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
		{"logs", base + "logfile /l\ndebug 999\nrespawn root /usr/lib/heartbeat/hbagent\n", address, "", "run: logfile, debug and respawn of hbagent", ""},
		{"a variable", base + "env A=b\n", address, "", "", "HA_A=b"},
		{"only a serial link", "node n1 n2\nserial /dev/ttyS0\n", address, "", "the nodes use the network", ""},
		{"a ping host without an address", base + ipfail + "ping nowhere\n", address, "", "", `"nowhere" has no address`},
		{"dopd", base + "respawn hacluster /usr/lib/heartbeat/dopd\n", "n1 drbddisk::r0\n", "", "grep peer-outdater", ""},
		{"another link", base + "tipc eth1\n", address, "", "", "tipc: Haven has no TIPC links"},
		{"an outlet by its name", base + "stonith_host * apcmaster 10.0.9.10 apc apc\n", address,
			"[fencing.operator]\nagent = \"manual\"\ntargets = [\"n1\", \"n2\"]", "", "ports = { NODE = \"OUTLET\" }"},
		{"one of two devices", base + "stonith_host * external/ipmi n2 10.0.9.2 admin secret lan param USER\nstonith_host * rps10 /dev/ttyS5 n1 0\n",
			address, "targets = [\"n1\"]", "no supported device can fence n1", "rps10"},
		{"a director", base, "n1 ldirectord::w.cf LVSSyncDaemonSwap::master 10.0.0.100\n", `"n1 ldirectord::w.cf LVSSyncDaemonSwap::master 10.0.0.100"`,
			"/etc/ha.d/resource.d/ldirectord w.cf start", ""},
		{"announcements", base, "n1 10.0.0.100 SendArp::10.0.0.100/eth0 SendArp::10.0.0.7/eth0\n", `"n1 10.0.0.100 SendArp::10.0.0.7/eth0"`,
			"is not needed", ""},
		{"addresses", base, "n1 IPaddr::10.0.0.100/24/eth0:1/ 10.0.0.101/255.255.255.0\n", `"n1 IPaddr::10.0.0.100/24/eth0:1 10.0.0.101/24"`, "", ""},
		{"mails", base, "n1 MailTo::a@example.org::Failover 10.0.0.100\n", `"n1 MailTo::a@example.org::Failover 10.0.0.100"`, "", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := directory(t, test.hacf, test.haresources, "auth 1\n1 crc\n")
			if err := os.Remove(filepath.Join(dir, "authkeys")); err != nil {
				t.Fatal(err)
			}
			made, err := Convert(dir, heartbeat.Options{Node: "n1", Network: pair})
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
	if _, err := Convert(dir, heartbeat.Options{Network: pair}); err == nil || !strings.Contains(err.Error(), "haven convert pacemaker") {
		t.Error(err)
	}
}

// TestConvertElsewhere: on a machine outside the cluster, the warning tells where to find the nodes' addresses.
func TestConvertElsewhere(t *testing.T) {
	dir := directory(t, "node n1 n2\nucast eth0 10.0.0.11\nucast eth0 10.0.0.12\nbcast eth1\nauto_failback on\n", "n1 10.0.0.100\n", goodKeys)
	for _, test := range []struct{ hosts, want, warning string }{
		{"", `n1 = ["", ""]`, "ha.cf:2: ucast eth0: the files do not contain the address of n1 or n2 on this link; the file has 10.0.0.11, 10.0.0.12"},
		{"n2 10.0.0.12", `n1 = ["10.0.0.11", ""]`, "`ip -brief address show dev eth1` prints on that node"},
	} {
		made, err := Convert(dir, heartbeat.Options{Network: fakeNetwork{test.hosts, "lo 127.0.0.1/8"}})
		if err != nil {
			t.Fatal(err)
		}
		if text := haventoml.Format(&made.Cluster); !strings.Contains(text, test.want) {
			t.Error(text)
		}
		if warning := made.Warnings.Error(); !strings.Contains(warning, test.warning) {
			t.Error(warning)
		}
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
		l, err := Convert(directory(t, files[0], files[1], goodKeys), heartbeat.Options{Node: "n1", Network: pair})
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
