package ipvs_test

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/clitest"
)

// TestRealserverSetup covers the cases that do not change the machine.
func TestRealserverSetup(t *testing.T) {
	x := &clitest.Fixture{}
	for _, c := range []struct {
		args string
		code api.Code
		text string
	}{
		{"", api.CodeUsage, "which addresses?"},
		{"10.0.0.100/24", api.CodeUsage, "write 10.0.0.100"},
		{"web", api.CodeUsage, `"web" is not an IP address`},
		{"10.0.0.100 --print netplan", api.CodeUsage, "expected one of systemd, networkd, ifupdown, sysctl"},
		{"10.0.0.100 --print systemd --remove", api.CodeUsage, "are mutually exclusive"},
		{"2001:db8::100 --print sysctl", api.CodeUsage, "IPv6 needs no settings"},
		{"10.0.0.100 10.0.0.100 2001:db8::100 --print systemd", 0, "ExecStart=/sbin/ip address replace 10.0.0.100/32 dev lo scope host\n" +
			"ExecStart=/sbin/ip address replace 2001:db8::100/128 dev lo nodad preferred_lft 0\n"},
		{"10.0.0.100 --print networkd", 0, "[Address]\nAddress=10.0.0.100/32\nScope=host\n"},
		{"10.0.0.100 --print ifupdown", 0, "    up ip address replace 10.0.0.100/32 dev lo scope host\n"},
		{"10.0.0.100 --print sysctl", 0, "net.ipv4.conf.all.arp_ignore = 1\nnet.ipv4.conf.all.arp_announce = 2\n"},
		{"10.0.0.100 --remove --run-dir " + t.TempDir(), 0, "nothing to change\n"},
	} {
		text, code := x.Haven(t, append([]string{"ipvs", "realserver-setup"}, strings.Fields(c.args)...)...)
		if code != int(c.code) || !strings.Contains(text, c.text) {
			t.Errorf("realserver-setup %s: exit code %d, want %d with %q:\n%s", c.args, code, c.code, c.text, text)
		}
	}
	text, code := x.Haven(t, "--json", "ipvs", "realserver-setup", "10.0.0.100", "--print", "sysctl")
	var got map[string]string
	if err := json.Unmarshal([]byte(text), &got); err != nil || code != 0 || got["form"] != "sysctl" || !strings.Contains(got["text"], "arp_ignore") {
		t.Errorf("exit code %d, %v:\n%s", code, err, text)
	}
}

// TestRealserverSetupNeedsRoot: the error names the missing capability.
func TestRealserverSetupNeedsRoot(t *testing.T) {
	if os.Getuid() == 0 {
		t.Skip("this test runs as root, and would change the machine")
	}
	text, code := (&clitest.Fixture{}).Haven(t, "ipvs", "realserver-setup", "10.0.0.100", "--run-dir", t.TempDir())
	if code != int(api.CodeError) || !strings.Contains(text, "CAP_NET_ADMIN") {
		t.Errorf("exit code %d:\n%s", code, text)
	}
}
