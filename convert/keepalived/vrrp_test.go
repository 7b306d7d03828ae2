package keepalived

import (
	"strings"
	"testing"
	"time"

	"haven/config/haventoml"
)

const oneAddress = "virtual_ipaddress {\n10.0.0.100/24\n}\n"

// With vrrp_strict, keepalived takes MASTER for BACKUP, so that nopreempt counts, and drops preempt_delay.
func TestStrictMode(t *testing.T) {
	const strict = "global_defs {\nvrrp_strict\n}\n"
	for more, failback := range map[string]bool{
		"state MASTER\nnopreempt\n": false, "state MASTER\nnopreempt\nstrict_mode off\n": true, "preempt_delay 30\n": true,
	} {
		c := convert(t, strict+vrrp("web", 1, 100, more+oneAddress), strict+vrrp("web", 1, 90, oneAddress)).Cluster
		if c.Groups[0].AutoFailback != failback || c.FailbackDelay >= time.Second {
			t.Errorf("%q: auto_failback %t after %s", more, c.Groups[0].AutoFailback, c.FailbackDelay)
		}
	}
}

func TestAdvertInterval(t *testing.T) {
	for more, want := range map[string]time.Duration{
		"advert_int 1\n": 2 * time.Second, "advert_int 5\n": 15 * time.Second, "advert_int 0.2\ndown_timer_adverts 4\n": 800 * time.Millisecond,
	} {
		c := convert(t, vrrp("web", 1, 100, more+oneAddress), vrrp("web", 1, 90, more+oneAddress))
		if c.Cluster.Deadtime != want {
			t.Errorf("%q: deadtime %s", more, c.Cluster.Deadtime)
		}
	}
}

func TestPathsThatNeedAShell(t *testing.T) {
	for command, shell := range map[string]bool{"ls /run/app*.pid": true, "test -e ~/up": true, "pgrep -f app.*conf": false} {
		c := convert(t, "vrrp_script chk {\nscript \""+command+"\"\n}\n"+watched("track_script {\nchk\n}"))
		if argv := c.Cluster.Checks[0].Command; (argv[0] == "/bin/sh") != shell {
			t.Errorf("%q", argv)
		}
	}
}

// The output does what keepalived does with a file, and a note says where that is not what the file suggests.
func TestSurprises(t *testing.T) {
	addresses := func(lines string) string { return "virtual_ipaddress {\n" + lines + "\n}\n" }
	mixed := addresses("10.0.0.100/24\n2001:db8::1/64")
	for _, test := range []struct {
		name, first, second, line string
		failback                  bool
		note                      string // empty: there is none
	}{
		{"IPv4 first", mixed, mixed, "10.0.0.100/24/eth0", true, "mixes IPv4 and IPv6"},
		{"an IPv6 peer first", "unicast_peer {\n2001:db8::12\n}\n" + mixed, "unicast_src_ip 2001:db8::12\n" + mixed,
			"2001:db8::1/64/eth0", true, "mixes IPv4 and IPv6"},
		{"excluded", "virtual_ipaddress_excluded {\n2001:db8::1/64\n}\n" + oneAddress, "", "10.0.0.100/24/eth0 2001:db8::1/64/eth0", true, ""},
		{"nopreempt false", "nopreempt false\n" + oneAddress, "", "10.0.0.100/24/eth0", false, "ignores the value in nopreempt false"},
		{"preempt no", "preempt no\n" + oneAddress, "", "10.0.0.100/24/eth0", true, "ignores the value in preempt no"},
		{"the owner", "priority 255\nnopreempt\n" + oneAddress, oneAddress, "10.0.0.100/24/eth0", true, "nopreempt has no effect"},
		{"two prefixes", oneAddress, addresses("10.0.0.100"), "10.0.0.100/24/eth0", true, "prefix length of 10.0.0.100 differs"},
		{"a rare refresh", "garp_master_refresh 60\n" + oneAddress, "", "10.0.0.100/24/eth0", true, ""},
		{"a frequent refresh", "garp_master_refresh 5\n" + oneAddress, "", "10.0.0.100/24/eth0", true, "then every minute"},
	} {
		if test.second == "" {
			test.second = test.first
		}
		c := convert(t, vrrp("web", 1, 100, test.first), vrrp("web", 1, 90, test.second))
		g := c.Cluster.Groups[0]
		if g.Text != "n1,n2 "+test.line || g.AutoFailback != test.failback {
			t.Errorf("%s:\n%s", test.name, haventoml.FormatFragment(&c.Cluster))
		}
		notes := c.Warnings.Error() + strings.Join(c.Unsupported, "\n")
		if !strings.Contains(notes, test.note) || test.note == "" && notes != "" {
			t.Errorf("%s: notes %q", test.name, notes)
		}
	}
}

func TestOwnAddressWithPrefixLength(t *testing.T) {
	c := convert(t, vrrp("web", 1, 100, "unicast_src_ip 10.0.0.11/24\nunicast_peer {\n10.0.0.12/24\n}\n"+oneAddress), vrrp("web", 1, 90, oneAddress))
	for i, want := range []string{"10.0.0.11", "10.0.0.12"} {
		if got := strings.Join(c.Cluster.Nodes[i].Addresses, " "); got != want {
			t.Errorf("%q, want %s", got, want)
		}
	}
}

// The nodes' scripts for a virtual_server are compared, and the order of its servers is not.
func TestVirtualServersAreCompared(t *testing.T) {
	file := func(priority int, more, first, second string) string {
		const server = " 80 {\nTCP_CHECK {\n}\n}\n"
		return vrrp("web", 1, priority, oneAddress) + "virtual_server 10.0.0.100 80 {\nprotocol TCP\n" + more +
			"real_server " + first + server + "real_server " + second + server + "}\n"
	}
	for more, differs := range map[string]bool{"": false, "quorum_down /opt/page.sh\n": true} {
		c := convert(t, file(100, "", "10.0.0.21", "10.0.0.22"), file(90, more, "10.0.0.22", "10.0.0.21"))
		if strings.Contains(c.Warnings.Error(), "is not the same on n1 and n2") != differs {
			t.Errorf("%q: %v", more, c.Warnings)
		}
	}
}
