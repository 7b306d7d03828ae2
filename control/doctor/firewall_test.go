package doctor

import (
	"os"
	"strings"
	"testing"
)

// expectFirewall wants a cause or remedy that contains want, or none if want is empty.
func expectFirewall(t *testing.T, s fixture, want string) {
	t.Helper()
	got := ""
	for _, c := range checkFirewall(t.Context(), s.machine(t)) {
		got += c.String() + "; do: " + c.Fix + "\n"
	}
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("%s: found %q, want %q", s.name, got, want)
	}
}

func TestNft(t *testing.T) {
	text, err := os.ReadFile("testdata/nft.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range strings.Split(string(text), "\n== ")[1:] {
		heading, rules, _ := strings.Cut(row, "\n")
		name, want, _ := strings.Cut(heading, ": ")
		expectFirewall(t, fixture{name: name, programs: map[string]string{"nft list ruleset": rules}}, want)
	}
}

// TestNftWithoutCluster: it is not known yet where the peers are.
func TestNftWithoutCluster(t *testing.T) {
	for rule, want := range map[string]string{
		`iifname "eth1" accept`:                  "",
		"ip saddr 192.0.2.1 th dport 694 accept": "",
		"ip saddr 127.0.0.0/8 accept":            "no accept rule for port 694",
		"udp dport 694 accept":                   "",
		"tcp dport 694 accept":                   "th dport 694 accept; add the same rule to /etc/nftables.conf",
	} {
		expectFirewall(t, fixture{name: rule, change: func(m *Machine) { m.Cluster = nil },
			programs: map[string]string{"nft list ruleset": strings.Replace(filtered, "RULE", "\t\t"+rule, 1)}}, want)
	}
}

// TestTCPIsOnlyForJoining: a node without a peer waits for one to join.
func TestTCPIsOnlyForJoining(t *testing.T) {
	rules := map[string]string{"nft list ruleset": strings.Replace(filtered, "RULE", "\t\tudp dport 694 accept", 1)}
	expectFirewall(t, fixture{name: "with peers", programs: rules}, "")
	expectFirewall(t, fixture{name: "alone", programs: rules, change: func(m *Machine) { m.Cluster.Nodes = m.Cluster.Nodes[:1] }}, "694/tcp")
}

func TestUfw(t *testing.T) {
	for _, x := range []struct{ policy, rules, want string }{
		{"deny", "694  ALLOW IN  10.0.0.0/24", "do: ufw allow from 192.168.9.0/24"},
		{"deny", "Anywhere on eth0  ALLOW IN  Anywhere", "on eth1"},
		{"deny", "694 (v6)  ALLOW IN  Anywhere (v6)", "on eth0"},
		{"deny", "10.0.0.100 694  ALLOW IN  Anywhere", "on eth0"},
		{"deny", "Anywhere/tcp  ALLOW IN  Anywhere/tcp", "694/udp"},
		{"deny", "80,443/tcp (Nginx Full)  ALLOW IN  Anywhere\n694/tcp  ALLOW IN  Anywhere", "694/udp"},
		{"deny", "22,600:700/udp  ALLOW IN  Anywhere  (log) # 5 nodes\n694/tcp  LIMIT IN  Anywhere", ""},
		{"allow", "694/udp  DENY IN  Anywhere  # no", "ufw prepend allow from 10.0.0.0/24"},
		{"allow", "Anywhere  REJECT IN  10.0.0.12\n694  ALLOW IN  Anywhere", "REJECT IN 10.0.0.12"},
		{"allow", "694  ALLOW IN  Anywhere\n694  DENY IN  Anywhere", ""},
		{"allow", "694  DENY IN  192.0.2.1\nAnywhere  DENY IN  53", ""},
	} {
		status := strings.Replace(ufwText(x.rules), "deny", x.policy, 1)
		expectFirewall(t, fixture{name: x.rules, programs: map[string]string{"ufw status verbose": status}}, x.want)
	}
}

func TestFirewalld(t *testing.T) {
	const trusted = "\nlan (active)\n  target: ACCEPT\n  sources: "
	for _, x := range []struct{ services, more, want string }{
		{"ssh", trusted + "172.16.0.0/12", "zone public"},
		{"ssh", trusted + "10.0.0.0/24 192.168.9.12", ""},
		{"ssh", trusted + "ipset:nodes", ""},
		{"haven", "\nwork (active)\n  target: default\n  sources: 10.0.0.0/24", "--zone=work"},
		{"ssh", `rule port port="694" protocol="tcp" accept`, "694/udp"},
		{"ssh", `rule protocol value="vrrp" accept`, "694/udp"},
		{"ssh", `rule family="ipv4" source address="10.0.0.0/24" accept`, "on eth1"},
		{"ssh", `rule family="ipv4" source NOT address="192.0.2.1" service name="haven" accept`, ""},
		{"haven", `rule port port="694" protocol="udp" reject`, "--add-rich-rule"},
		{"haven", `rule priority="5" port port="694" protocol="udp" drop`, ""},
		{"haven", `rule source ipset="bad" drop`, ""},
		{"ssh", "rule service name=\"haven\" drop\n" + `rule priority="-32768" service name="haven" accept`, ""},
	} {
		zones := zone(x.services, "") + x.more + "\n"
		expectFirewall(t, fixture{name: x.more, programs: map[string]string{"firewall-cmd --state": "running\n", "firewall-cmd --get-default-zone": "public\n",
			"firewall-cmd --list-all-zones": zones, "firewall-cmd --permanent --list-all-zones": zones}}, x.want)
	}
}
