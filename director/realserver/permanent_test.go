package realserver

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/test/machine"
	"haven/test/namespace"
)

// The commands that Permanent prints have the same effect as Add.
func TestPermanentDoesTheSame(t *testing.T) {
	for _, form := range []string{"systemd", "ifupdown"} {
		t.Run(form, func(t *testing.T) {
			m := newRealServer(t)
			text, err := Permanent(form, []netip.Addr{vip, vip6})
			if err != nil {
				t.Fatal(err)
			}
			machine.Need(t, "ip", "sysctl")
			run := func(prefixes ...string) {
				t.Helper()
				for line := range strings.Lines(text) {
					line = strings.TrimSpace(line)
					i := slices.IndexFunc(prefixes, func(p string) bool { return strings.HasPrefix(line, p) })
					if i < 0 {
						continue
					}
					command := strings.TrimPrefix(strings.TrimPrefix(line, prefixes[i]), "-")
					if out, err := exec.CommandContext(t.Context(), "/bin/sh", "-c", command).CombinedOutput(); err != nil {
						t.Errorf("%s: %v\n%s", command, err, out)
					}
				}
			}
			run("ExecStart=", "pre-up ", "up ")
			namespace.Await(t, "lo")
			m.wantSettings(1, 2, 1, 2)
			m.wantLoopback(vip, vip6)
			if changed := m.done(m.Add("x", vip, vip6)); len(changed) > 0 {
				t.Errorf("Put still changes %q", changed)
			}
			run("ExecStop=", "down ")
			m.wantLoopback()
		})
	}
}

// Permanent prints the settings that Add applies, and none if all addresses are IPv6.
func TestPermanentSettings(t *testing.T) {
	for _, form := range Formats {
		text, err := Permanent(form, []netip.Addr{vip})
		if err != nil {
			t.Fatal(err)
		}
		flat := strings.ReplaceAll(text, " ", "")
		for _, s := range []string{
			"net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2", "net.ipv4.conf.lo.arp_ignore=1",
			"net.ipv4.conf.lo.arp_announce=2",
		} {
			if !strings.Contains(flat, s) {
				t.Errorf("%s: no %s in\n%s", form, s, text)
			}
		}
		if form != "sysctl" && !strings.Contains(text, "10.9.0.100/32") {
			t.Errorf("%s: no address in\n%s", form, text)
		}
		text, err = Permanent(form, []netip.Addr{vip6})
		if form == "sysctl" {
			if err == nil || !strings.Contains(err.Error(), "IPv6 needs no settings") {
				t.Errorf("sysctl for IPv6: %v", err)
			}
		} else if err != nil || strings.Contains(text, "arp_") || !strings.Contains(text, "2001:db8::100/128") {
			t.Errorf("%s for IPv6: %v\n%s", form, err, text)
		}
	}
	if _, err := Permanent("netplan", []netip.Addr{vip}); err == nil || !strings.Contains(err.Error(), "expected one of systemd, networkd, ifupdown, sysctl") {
		t.Errorf("got %v", err)
	}
}

// systemd-analyze accepts the unit.
func TestSystemdAcceptsPermanentUnit(t *testing.T) {
	machine.Need(t, "systemd-analyze")
	text, err := Permanent("systemd", []netip.Addr{vip, vip6})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "realserver.service")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "systemd-analyze", "verify", file).CombinedOutput(); err != nil &&
		strings.Contains(string(out), "realserver.service") {
		t.Errorf("%v\n%s", err, out)
	}
}
