package doctor

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/cluster/api"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/network"
	"haven/problem"
)

// fixture describes a machine by its files and the output of its programs. Its entries
// replace those of good.
type fixture struct {
	name     string
	check    string // the check that must report a finding; empty: none
	cause    string // a part of "HEADLINE: CAUSE"
	fix      string // a part of the remedy
	files    map[string]string
	programs map[string]string // by command line; any other command fails
	change   func(*Machine)

	units   map[string]unit
	devices map[string]string // by destination
	routes  []route
}

// good is a machine with two links on which nothing is wrong.
func good() (files, programs map[string]string) {
	files = map[string]string{
		"/etc/hostname":                         "n1\n",
		"/run/systemd/system":                   "",
		"/etc/passwd":                           "root:x:0:0::/root:/bin/sh\nmysql:x:112:118::/:/bin/false\n",
		"/proc/sys/net/ipv4/conf/all/rp_filter": "0", "/proc/sys/net/ipv4/conf/all/arp_ignore": "0",
		"/sys/class/dmi/id/sys_vendor": "Dell Inc.\n",
	}
	programs = map[string]string{
		"getent ahosts localhost": "127.0.0.1 STREAM localhost\n",
	}
	return files, programs
}

// fakeSystem answers from a fixture, and otherwise as the machine of good does.
type fakeSystem struct{ fixture *fixture }

func (f fakeSystem) units(_ context.Context, names []string) map[string]unit {
	units := map[string]unit{"havend": service("active", "enabled"), "chrony": service("active", "enabled")}
	maps.Copy(units, f.fixture.units)
	maps.DeleteFunc(units, func(name string, u unit) bool { return !u.isLoaded || !slices.Contains(names, name) })
	return units
}

func (f fakeSystem) deviceTo(address netip.Addr) string {
	good := map[string]string{"10.0.0.12": "eth0", "192.168.9.12": "eth1"}
	return cmp.Or(f.fixture.devices[address.String()], good[address.String()])
}

func (f fakeSystem) routesFrom(sources []netip.Addr) []route {
	return slices.DeleteFunc(slices.Clone(f.fixture.routes), func(r route) bool { return !slices.Contains(sources, r.Source) })
}

func service(active, file string) unit {
	return unit{isLoaded: true, activeState: active, fileState: file}
}

// daemonRestarted returns the units of a machine whose havend has been restarted.
func daemonRestarted(active string, restarts int) map[string]unit {
	u := service(active, "enabled")
	u.restarts = restarts
	return map[string]unit{"havend": u}
}

// mariadbRuns returns the units of a machine whose unit mariadb has a command line.
func mariadbRuns(line string, after ...string) map[string]unit {
	u := service("active", "static")
	u.execStart = []execCommand{{path: strings.Fields(line)[0], argv: strings.Fields(line)}}
	u.after = after
	u.workingDirectory = "/srv/db"
	return map[string]unit{"mariadb": u, "docker": service("active", "enabled")}
}

func routeFrom(source, to, via, device string, protocol uint8) route {
	gateway, _ := netip.ParseAddr(via)
	return route{network.Route{To: netip.MustParsePrefix(to), Via: gateway, Source: netip.MustParseAddr(source), Protocol: protocol}, device}
}

var fixtures = []fixture{
	{name: "a good machine"},
	{name: "before there is a cluster", change: func(m *Machine) { m.Cluster, m.Node = nil, "" }},

	{name: "networkd", check: "networkd", cause: "removes addresses from eth0", fix: "/etc/systemd/network/lan.network.d/haven.conf",
		programs: map[string]string{
			"networkctl --no-pager status eth0": "* 2: eth0\n       Link File: n/a\n    Network File: /etc/systemd/network/lan.network\n",
		}},
	{name: "netplan", check: "networkd", fix: "echo 'network: {ethernets: {eth0: {critical: true}}}' > /etc/netplan/zz-haven-eth0.yaml); then, while",
		programs: map[string]string{"networkctl --no-pager status eth0": "    Network File: /run/systemd/network/10-netplan-eth0.network\n"}},
	{name: "networkd that keeps only static addresses", check: "networkd", fix: "KeepConfiguration=yes",
		files:    map[string]string{"/etc/systemd/network/lan.network": "[Network]\nKeepConfiguration=static\n"},
		programs: map[string]string{"networkctl --no-pager status eth0": "    Network File: /etc/systemd/network/lan.network\n"}},
	{name: "networkd that keeps addresses", files: map[string]string{"/etc/systemd/network/lan.network.d/haven.conf": "[Network]\nKeepConfiguration=yes\n"},
		programs: map[string]string{"networkctl --no-pager status eth0": "    Network File: /etc/systemd/network/lan.network\n"}},

	{name: "NetworkManager", check: "networkmanager", cause: "removes the addresses of eth0", fix: "/etc/NetworkManager/conf.d/haven.conf",
		programs: map[string]string{"nmcli -t -f DEVICE,STATE device": "eth0:connected\nlo:unmanaged\n"}},
	{name: "NetworkManager on a server",
		files:    map[string]string{"/usr/lib/NetworkManager/conf.d/00-server.conf": "[main]\nno-auto-default=*\nignore-carrier=*\n"},
		programs: map[string]string{"nmcli -t -f DEVICE,STATE device": "eth0:connected\n"}},
	{name: "NetworkManager without the interface", programs: map[string]string{"nmcli -t -f DEVICE,STATE device": "eth0:unmanaged\n"}},

	{name: "a configuration warning", check: "configuration", cause: "unit nginx.service is enabled: see haven.toml:6", fix: "haven configure verify",
		change: func(m *Machine) {
			m.Problems = problem.List{{File: "haven.toml", Line: 6, Headline: "systemd unit nginx.service is enabled"}}
		}},
	{name: "a long error without a place", check: "configuration", cause: "a problem in the configuration: a: b; a: b", change: func(m *Machine) {
		m.Problems = problem.List{{Headline: strings.Repeat("a: b; ", 50)}}
	}},
	{name: "an error with a cause", check: "configuration", cause: "it is wrong: too long\nsee haven.toml:6", change: func(m *Machine) {
		m.Problems = problem.List{{File: "haven.toml", Line: 6, Headline: "it is wrong", Cause: "too long"}}
	}},
	{name: "what the daemon has found", check: "disk-low", cause: "0 % is free", change: func(m *Machine) {
		m.Observed = []problem.Problem{{Code: api.ProblemDiskLow, Level: problem.Warn, Headline: "it is low", Cause: "0 % is free"}}
	}},
	{name: "a consequence of apart", change: func(m *Machine) {
		m.Problems = problem.List{{Headline: `group "test" stops if n1 or n2 fails`, Code: config.Consequence}}
	}},

	{name: "keepalived", check: "managers", cause: "keepalived is running", fix: "systemctl disable --now keepalived",
		units: map[string]unit{"keepalived": service("active", "enabled")}},
	{name: "keepalived beside a trial",
		change: func(m *Machine) {
			m.Cluster.Groups = nil
			m.Cluster.Watchdog = config.Watchdog{}
			m.Cluster.Fencing = nil
		},
		units: map[string]unit{"keepalived": service("active", "enabled")}},
	{name: "pacemaker at the next boot", check: "managers", cause: "pacemaker is enabled at boot",
		units: map[string]unit{"sbd": service("inactive", "disabled"), "pacemaker": service("inactive", "enabled")}},

	{name: "an address in AWS", check: "cloud", cause: "no resource moves the virtual IP of db in the cloud: this node runs in AWS",
		fix: "ocf:heartbeat:aws-vpc-move-ip", files: map[string]string{"/sys/class/dmi/id/sys_vendor": "Amazon EC2\n"}},
	{name: "AWS, before there is a cluster", check: "cloud", cause: "cannot move unless the cloud's network is told",
		files: map[string]string{"/sys/class/dmi/id/sys_vendor": "Amazon EC2\n"}, change: func(m *Machine) { m.Cluster = nil }},
	{name: "OpenStack, before there is a cluster", check: "cloud", fix: "--allowed-address",
		files: map[string]string{"/sys/class/dmi/id/product_name": "OpenStack Nova\n"}, change: func(m *Machine) { m.Cluster = nil }},
	{name: "an address with its agent", files: map[string]string{"/sys/class/dmi/id/sys_vendor": "Amazon EC2\n"},
		change: func(m *Machine) {
			m.Cluster.Groups[0].Resources = append(m.Cluster.Groups[0].Resources, config.Resource{Agent: "ocf:heartbeat:aws-vpc-move-ip"})
		}},

	{name: "havend is not enabled", check: "daemon", cause: "not enabled at boot", fix: "systemctl enable havend",
		units: map[string]unit{"havend": service("active", "disabled")}},
	{name: "havend before its first start", units: map[string]unit{"havend": service("inactive", "disabled")}},
	{name: "havend has been replaced", check: "upgrade", cause: "/usr/sbin/havend has been replaced", fix: "haven node renew",
		files: map[string]string{"/proc/self/exe": "-> /usr/sbin/havend (deleted)"}, change: running},
	{name: "havend fails at every start", check: "daemon", cause: "has been restarted 82 times", fix: "journalctl -u havend",
		units: daemonRestarted("activating", 82)},
	{name: "havend is starting", units: daemonRestarted("activating", 0)},
	{name: "havend runs after a restart", units: daemonRestarted("active", 1)},
	{name: "havend has failed", check: "daemon", cause: "has exited with an error", fix: "journalctl -u havend",
		units: map[string]unit{"havend": service("failed", "enabled")}},

	{name: "AppArmor", check: "confinement", cause: "AppArmor has blocked mariadb in the last day: access to /srv/mysql/ was denied",
		fix:   "/usr/share/doc/haven/reference/security.md",
		units: mariadbRuns("/usr/sbin/mariadbd"), programs: map[string]string{
			"journalctl --dmesg --since=-24h --output=cat --no-pager --grep=DENIED|denied": `audit: type=1400 audit(1.2:3): ` +
				`apparmor="DENIED" operation="open" profile="/usr/sbin/cupsd" name="/x" pid=2 comm="cupsd"` + "\n" +
				`audit: type=1400 audit(1.2:3): ` +
				`apparmor="DENIED" operation="open" profile="/usr/sbin/mariadbd" name="/srv/mysql/" pid=1 comm="mariadbd" requested_mask="r"` + "\n"}},
	{name: "SELinux", check: "confinement", cause: "SELinux has blocked mariadb in the last day: access to ibdata1 was denied",
		units: mariadbRuns("/usr/sbin/mariadbd"), programs: map[string]string{
			"ausearch --input-logs --message AVC --start yesterday": `type=AVC msg=audit(1.2:3): ` +
				`avc:  denied  { read } for  pid=1 comm="mariadbd" name="ibdata1" dev="drbd0" ino=3 scontext=x` + "\n"}},
	{name: "SELinux without the module", check: "selinux", fix: "security.md", files: map[string]string{"/sys/fs/selinux/enforce": "1"},
		programs: map[string]string{"ps -o label= -C havend": "system_u:system_r:initrc_t:s0\n"}},
	{name: "SELinux with the module", files: map[string]string{"/sys/fs/selinux/enforce": "1"},
		programs: map[string]string{"ps -o label= -C havend": "system_u:system_r:haven_t:s0\n"}},
	{name: "SELinux under NRPE", check: "confinement", cause: "SELinux has blocked haven in the last day: access to /run/haven/haven.sock was denied",
		programs: map[string]string{"ausearch --input-logs --message AVC --start yesterday": `type=AVC msg=audit(1.2:3): ` +
			`avc:  denied  { connectto } for  pid=1 comm="haven" path="/run/haven/haven.sock" scontext=system_u:system_r:nrpe_t:s0` + "\n"}},

	{name: "a machine that is not in [nodes]", check: "hostname", cause: "server7 is not in [nodes]: [nodes] has n1, n2",
		fix: "hostnamectl set-hostname NAME", change: func(m *Machine) { m.Host, m.Node = "server7", "" },
		files: map[string]string{"/etc/hostname": "server7"}},
	{name: "another name after the boot", check: "hostname", cause: "the host name is n1, but /etc/hostname has localhost-2",
		fix:   "hostnamectl set-hostname n1, and set preserve_hostname: true",
		files: map[string]string{"/etc/hostname": "localhost-2\n", "/etc/cloud/cloud.cfg": ""}},

	{name: "a fence device that does not resolve", check: "names", cause: "ipmi-n2 of [fencing.ipmi] does not resolve", fix: "/etc/hosts",
		change: func(m *Machine) {
			m.Cluster.Fencing = []config.FenceDevice{
				{Name: "ipmi", Params: map[string]string{"ip": "ipmi-n2"}},
				{Name: "other", Params: map[string]string{"ip": "10.0.0.90"}},
			}
		}},
	{name: "a mail server that resolves", programs: map[string]string{"getent ahosts mail.example.org": "192.0.2.1 STREAM\n"},
		change: func(m *Machine) { m.Cluster.Alerts[0].SMTP = "mail.example.org:25" }},

	{name: "strict rp_filter", check: "filter", cause: "eth1 drops packets from n2 (192.168.9.12)", fix: "net.ipv4.conf.eth1.rp_filter = 2",
		files:   map[string]string{"/proc/sys/net/ipv4/conf/eth1/rp_filter": "1"},
		devices: map[string]string{"192.168.9.12": "eth0"}},
	{name: "loose rp_filter", files: map[string]string{"/proc/sys/net/ipv4/conf/eth1/rp_filter": "2"},
		devices: map[string]string{"192.168.9.12": "eth0"}},

	{name: "a route with a group's source", check: "source", cause: "default via 10.0.0.1 dev eth0 src 10.0.0.100", fix: "IPsrcaddr::10.0.0.100",
		routes: []route{
			routeFrom("10.0.0.100", "0.0.0.0/0", "10.0.0.1", "eth0", unix.RTPROT_BOOT), routeFrom("10.0.0.11", "10.9.0.0/16", "", "eth0", unix.RTPROT_BOOT),
		}},
	{name: "the node's subnet with a group's source", check: "source", cause: "10.0.0.0/24 dev eth0",
		routes: []route{routeFrom("10.0.0.100", "10.0.0.0/24", "", "eth0", unix.RTPROT_KERNEL)}},
	{name: "the subnet of an adopted virtual IP",
		routes: []route{routeFrom("10.0.0.100", "10.0.0.0/24", "", "vrrp.51", unix.RTPROT_KERNEL)}},
	{name: "masquerade", check: "masquerade", cause: "eth0", fix: "snat", files: map[string]string{"/etc/conntrackd/conntrackd.conf": "Sync {}"},
		programs: map[string]string{"nft --terse list ruleset": "\t\toifname \"eth0\" masquerade\n"}},
	{name: "masquerade for containers", files: map[string]string{"/etc/conntrackd/conntrackd.conf": "Sync {}"},
		programs: map[string]string{"nft --terse list ruleset": "\t\toifname != \"docker0\" masquerade\n"}},

	{name: "two interfaces in one network", check: "neighbours", cause: "eth0 and eth2 answer ARP for each other's addresses: both are in 10.0.0.0/24",
		fix: "net.ipv4.conf.all.arp_ignore = 1", change: thirdCard},
	{name: "two interfaces with arp_ignore", files: map[string]string{"/proc/sys/net/ipv4/conf/all/arp_ignore": "1"}, change: thirdCard},

	{name: "two links on one card", check: "cable", cause: "links 0 and 1 share the interface eth0",
		files: map[string]string{"/sys/class/net/eth1/lower_eth0": ""}},

	{name: "a paused guest", check: "pauses", cause: "stalled for 3s", fix: "on the hypervisor (kvm), take snapshots",
		programs: map[string]string{"systemd-detect-virt --vm": "kvm\n"}, change: paused(time.Hour)},
	{name: "a paused machine", check: "pauses", cause: "deadtime is 2s", fix: "journalctl --since @", change: paused(time.Hour)},
	{name: "a pause long ago", change: paused(25 * time.Hour)},

	{name: "systemd has the watchdog", check: "watchdog", cause: "systemd is using the only watchdog (RuntimeWatchdogSec=10s)",
		fix: "RuntimeWatchdogSec=0", files: map[string]string{"/sys/class/watchdog/watchdog0": ""},
		programs: map[string]string{"systemctl show --property=RuntimeWatchdogUSec": "RuntimeWatchdogUSec=10s\n"}, change: guarded},
	{name: "no watchdog", check: "watchdog", cause: "has no watchdog", fix: "softdog", change: guarded},
	{name: "a watchdog for havend", files: map[string]string{"/sys/class/watchdog/watchdog0": ""},
		programs: map[string]string{"systemctl show --property=RuntimeWatchdogUSec": "RuntimeWatchdogUSec=0\n"}, change: guarded},

	{name: "no clock service", check: "clock", cause: "no time synchronization service is running", fix: "systemctl enable --now systemd-timesyncd",
		units: map[string]unit{"chrony": {}, "systemd-timesyncd": service("inactive", "disabled")}},
	{name: "a clock service without a server", check: "clock", cause: "is not synchronized", fix: "UDP port 123",
		programs: map[string]string{"timedatectl show --property=NTPSynchronized": "NTPSynchronized=no\n"}},
	{name: "no clock service in a container", files: map[string]string{"/run/systemd/container": "lxc"},
		units: map[string]unit{"chrony": {}}},

	{name: "no alerts", check: "silence", cause: "failures are not reported", fix: "haven alerts test", change: func(m *Machine) { m.Cluster.Alerts = nil }},
	{name: "no alerts in a preflight", change: func(m *Machine) {
		m.Cluster.Alerts = nil
		m.Replaces = "keepalived"
	}},
}

func running(m *Machine) { m.Daemon = &Daemon{} }

func paused(ago time.Duration) func(*Machine) {
	return func(m *Machine) { m.Daemon = &Daemon{Pause: &Pause{3 * time.Second, time.Now().Add(-ago)}} }
}

func guarded(m *Machine) {
	m.Cluster.Watchdog.Device = config.DefaultWatchdog
	m.Cluster.Watchdog.Mode = config.WatchdogAutomatic
}

func thirdCard(m *Machine) {
	m.Interfaces = append(m.Interfaces, Interface{"eth2", []netip.Prefix{netip.MustParsePrefix("10.0.0.51/24")}})
}

// TestChecks: every check finds its fault on a machine that has it, names the remedy for
// that system, and reports nothing on other machines.
func TestChecks(t *testing.T) {
	tried := map[string]bool{}
	for _, s := range slices.Concat(fixtures, containerFixtures, scriptFixtures) {
		tried[s.check] = true
		t.Run(s.name, func(t *testing.T) {
			found := runChecks(t.Context(), s.machine(t))
			if s.check == "" && len(found) > 0 {
				t.Fatalf("found %+v", found)
			}
			if s.check == "" {
				return
			}
			if len(found) != 1 {
				t.Fatalf("found %+v; want %s", found, s.check)
			}
			f := found[0]
			if f.Headline == "" || len("n1: "+f.Headline) > problem.MaxHeadline {
				t.Errorf("the headline is empty or too long: %q", f.Headline)
			}
			if string(f.Code) != s.check || !strings.Contains(f.Headline+": "+strings.TrimSpace(f.Cause+"\n"+string(f.Output)), s.cause) ||
				!strings.Contains(f.Fix, s.fix) {
				t.Errorf("found %+v; want %s: %s; do %s", found, s.check, s.cause, s.fix)
			}
		})
	}
	for _, c := range checks {
		if c.level == problem.Crit && !c.code.Kind().EndangersFailover {
			t.Errorf("the critical check %s does not count for readiness", c.code)
		}
		if !tried[string(c.code)] {
			t.Errorf("no scene for the check %s", c.code)
		}
	}
}

func (s *fixture) machine(t *testing.T) *Machine {
	t.Helper()
	root := t.TempDir()
	files, programs := good()
	maps.Copy(files, s.files)
	maps.Copy(programs, s.programs)
	for path, text := range files {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		var err error
		if target, link := strings.CutPrefix(text, "-> "); link {
			err = os.Symlink(target, path)
		} else {
			err = os.WriteFile(path, []byte(text), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	loaded, err := haventoml.Parse("haven.toml", []byte(`cluster = "office"
[nodes]
n1 = ["10.0.0.11", "192.168.9.11"]
n2 = ["10.0.0.12", "192.168.9.12"]
[groups]
db = "n1 10.0.0.100/24 mariadb"
[alerts.ops]
email = ["ops@example.org"]
`))
	if err != nil {
		t.Fatal(err)
	}
	c := &loaded.Cluster
	c.Groups[0].Resources[0].Address = true // normally set from the agent's metadata
	m := &Machine{system: fakeSystem{s}, timeout: runTimeout, Root: root, Host: "n1", Cluster: c, Node: "n1", Interfaces: []Interface{
		{"eth0", []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24")}}, {"eth1", []netip.Prefix{netip.MustParsePrefix("192.168.9.11/24")}}},
		Run: func(_ context.Context, program string, args ...string) (string, bool) {
			text, ok := programs[strings.Join(append([]string{program}, args...), " ")]
			return text, ok
		}}
	if s.change != nil {
		s.change(m)
	}
	return m
}

// TestCompare: some faults show only when nodes are compared: different packages or
// user IDs, or the same reboot time.
func TestCompare(t *testing.T) {
	s := fixture{files: map[string]string{"/etc/apt/apt.conf.d/50unattended-upgrades": "//Unattended-Upgrade::Automatic-Reboot \"false\";\n" +
		"Unattended-Upgrade::Automatic-Reboot \"true\";\nUnattended-Upgrade::Automatic-Reboot-Time \"02:00\";\n"},
		units: map[string]unit{"mariadb": {isLoaded: true, user: "mysql", fragmentPath: "/usr/lib/systemd/system/mariadb.service"}},
		programs: map[string]string{
			"dpkg-query --search */systemd/system/mariadb.service":     "mariadb-server: /lib/systemd/system/mariadb.service\n",
			"dpkg-query --show --showformat=${Version} mariadb-server": "1:10.11.6"},
		change: func(m *Machine) { m.Cluster.Groups[0].Resources[1].Exclusive = true }}
	n1 := Diagnose(t.Context(), s.machine(t), "1.2.3", false)
	n2, n3 := n1, control.Diagnosis{Node: "n3", Unknown: "it is offline"}
	n2.Node, n2.Facts = "n2", map[string]string{"user mysql @db": "113:118", "package mariadb-server": "1:10.11.3", "automatic reboot": "at 02:00"}
	all := []control.Diagnosis{n1, n2, n3}
	Compare(all)
	var causes []string
	for _, f := range all[0].Findings {
		causes = append(causes, string(f.Code)+": "+f.Brief())
	}
	want := `reboots: automatic reboot is the same on n1 and n2: automatic reboot is at 02:00 on n1, and at 02:00 on n2
packages: package mariadb-server differs between n1 and n2: package mariadb-server is 1:10.11.6 on n1, and 1:10.11.3 on n2
users: user mysql differs between n1 and n2: user mysql is 112:118 on n1, and 113:118 on n2`
	if got := strings.Join(causes, "\n"); got != want {
		t.Errorf("found:\n%s\nwant:\n%s", got, want)
	}
	n2.Facts = n1.Facts
	delete(n2.Facts, "automatic reboot")
	n1.Findings = nil
	all = []control.Diagnosis{n1, n2}
	if Compare(all); len(all[0].Findings) > 0 {
		t.Errorf("identical nodes: found %+v", all[0].Findings)
	}
}
