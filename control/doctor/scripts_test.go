package doctor

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/internal/process"
	"haven/problem"
	"haven/resources"
)

// needCheck makes the first group need a check that runs argv.
func needCheck(m *Machine, need config.Need, argv ...string) {
	check := config.ServiceCheck{Name: "app", HealthCheck: config.DefaultCheck(config.CheckExec)}
	check.Command = argv
	check.Timeout = 20 * time.Second
	need.Check = check.Name
	m.Cluster.Checks = []config.ServiceCheck{check}
	m.Cluster.Groups[0].Needs = []config.Need{need}
}

func withCheck(argv ...string) func(*Machine) {
	return func(m *Machine) { needCheck(m, config.Need{}, argv...) }
}

var scriptFixtures = []fixture{
	{name: "a check stops keepalived", check: "scripts", cause: "/opt/check.sh:2 stops keepalived: killall keepalived",
		fix: "haven node standby --or killall keepalived", change: withCheck("/opt/check.sh"),
		files: map[string]string{"/opt/check.sh": "#!/bin/sh\n  killall keepalived\n"}},
	{name: "a script that it calls does", check: "scripts", cause: "/opt/ha/leave:3 stops keepalived", change: withCheck("/bin/sh", "/etc/check.sh"),
		files: map[string]string{"/etc/check.sh": "DIR=/opt/ha\n$DIR/next.sh >>/var/log/check", "/opt/ha/next.sh": `. "$(dirname "$0")/leave"`,
			"/opt/ha/leave": "#!/bin/sh\n/etc/check.sh\npkill keepalived", "/var/log/check": "killall keepalived"}},
	{name: "a hook's command does", check: "scripts", cause: "hook failed of db in haven.toml stops keepalived",
		fix:    `haven", "node", "standby", "--or", "/bin/systemctl", "stop", "keepalived"]`,
		change: func(m *Machine) { m.Cluster.Groups[0].Hooks.Failed = []string{"/bin/systemctl", "stop", "keepalived"} }},
	{name: "a resource script stops Heartbeat", check: "scripts", cause: "/etc/ha.d/resource.d/app:2 stops heartbeat",
		files:  map[string]string{"/etc/ha.d/resource.d/app": "#!/bin/sh\n/etc/init.d/heartbeat stop", "/etc/init.d/heartbeat": "#!/bin/sh\nkillall heartbeat"},
		change: func(m *Machine) { m.Scripts = []string{"/etc/ha.d/resource.d/app"} }},
	{name: "keepalived is a resource of Heartbeat", files: map[string]string{"/opt/lvs.sh": "systemctl stop keepalived"},
		change: func(m *Machine) {
			m.Scripts = []string{"/opt/lvs.sh"}
			m.Replaces = "heartbeat"
		}},
	{name: "an interpreter's script is missing", check: "scripts", cause: "check app cannot run: /opt/check.py was not found",
		change: withCheck("/usr/bin/python3", "/opt/check.py")},
	{name: "this node's hook is not executable", check: "scripts", cause: "/opt/one.sh is not executable", files: map[string]string{"/opt/one.sh": "true"},
		change: func(m *Machine) {
			m.Cluster.Groups[0].Hooks.Start = []string{"/bin/sh", "-c", "case $HAVEN_NODE in n1) /opt/one.sh a;; n2) /opt/two.sh;; esac"}
		}},
	{name: "a check monitors keepalived", check: "checks", cause: "check app monitors keepalived", change: func(m *Machine) {
		needCheck(m, config.Need{})
		m.Cluster.Checks[0].Subject = "keepalived"
		m.Replaces = "keepalived"
	}},
}

// Each line is found, and the proposed line, in which ^ marks the inserted command, is not.
func TestLinesThatStopTheOldManager(t *testing.T) {
	const variables = "unit=keepalived\nINIT=/etc/init.d/keepalived\npid=$(pidof keepalived)\n"
	for _, marked := range []string{
		"^systemctl stop keepalived",
		"if [ -e /root/broken ]; then ^service keepalived stop; fi",
		"pgrep nginx >/dev/null 2>&1 || sudo ^/bin/systemctl --no-block stop keepalived.service >/dev/null 2>&1 # give up",
		"^systemctl disable --now keepalived",
		"^systemctl restart keepalived",
		"^/etc/init.d/keepalived stop &",
		"^/etc/rc.d/init.d/keepalived stop",
		"^/sbin/service keepalived stop",
		"^invoke-rc.d keepalived stop",
		"^systemctl mask --now keepalived",
		"^start-stop-daemon --stop --pidfile /run/keepalived.pid",
		"^start-stop-daemon -q -K -x /usr/sbin/keepalived",
		"^docker stop keepalived",
		"^podman kill keepalived",
		"^snap stop keepalived",
		"^sv down keepalived",
		"^rckeepalived stop",
		"^/usr/local/bin/manage-service stop keepalived",
		"^killall -9 keepalived; ^pkill -f /usr/sbin/keepalived",
		`^systemctl stop "$unit"`,
		"^$INIT stop",
		"^${SYSTEMCTL} stop keepalived",
		"^kill -9 $pid",
		"^kill -15 $(cat /var/run/keepalived.pid)",
		"^kill `pidof keepalived`",
		"ps -ef | grep [k]eepalived | grep -v grep | awk '{print $2}' | ^xargs kill -9",
		"(cd / && ^pkill keepalived) | cat",
		"out=$(^systemctl stop keepalived 2>&1)",
		"f() { ^killall keepalived; }",
		"down) ^killall keepalived ;;",
		`echo "down: # killall keepalived" >>/var/log/x; ^killall keepalived`,
		"ssh n2 ^systemctl stop keepalived",
		"os.system('^service keepalived stop')",
		`echo "^/etc/init.d/heartbeat stop" | at now`,
		"^/usr/share/heartbeat/hb_standby all",
		"^systemctl stop heartbeat",
		"^/usr/lib/heartbeat/heartbeat -k",
	} {
		manager := "keepalived"
		if strings.Contains(marked, "heartbeat") {
			manager = "heartbeat"
		}
		search := newSearch(manager, variables)
		want := strings.ReplaceAll(marked, "^", withStandby("", []int{0}))
		found := search.findings("x:1", strings.ReplaceAll(marked, "^", ""))
		if len(found) != 1 || !slices.Contains(strings.Split(found[0].Fix, "\n"), want) {
			t.Errorf("%s: found %+v", marked, found)
		}
		if found := search.findings("x:1", want); len(found) > 0 {
			t.Errorf("%s: found %+v", want, found)
		}
	}
}

func TestOtherLines(t *testing.T) {
	for line, depends := range map[string]bool{
		"# systemctl stop keepalived":                                    false,
		"sleep 1 # killall keepalived":                                   false,
		"logger -t keepalived stop; cd /etc/keepalived":                  false,
		`echo "$(date) systemctl stop keepalived" >>/var/log/keepalived`: false,
		`subject="keepalived service on $HOST is stopped"`:               false,
		"ps -ef | grep nginx | grep -v keepalived | xargs kill":          false,
		"kill $(cat /etc/keepalived/nginx.lock)":                         false,
		"mysqladmin -u keepalived ping":                                  false,
		"/etc/keepalived/redis.sh stop":                                  false,
		"log_event stop keepalived":                                      false,
		"docker exec keepalived cat /tmp/state":                          false,
		"killall pt-heartbeat":                                           false,
		"/usr/lib/ocf/resource.d/heartbeat/Filesystem stop":              false,
		"killall keepalived # haven: ignore":                             false,
		"killall -0 keepalived":                                          true,
		"kill -HUP $(pidof keepalived)":                                  true,
		"pid=$(pgrep keepalived)":                                        true,
		"systemctl is-active keepalived || exit 1":                       true,
		"/etc/init.d/keepalived start":                                   true,
		"[ -f /run/keepalived.pid ] || exit 1":                           true,
		`[ "$(cl_status rscstatus)" = all ]`:                             true,
	} {
		found := append(newSearch("keepalived", line).findings("x:1", line), newSearch("heartbeat", line).findings("x:1", line)...)
		if len(found) > 1 || (len(found) == 1) != depends || depends && !strings.Contains(found[0].Headline, "depends") {
			t.Errorf("%s: found %+v", line, found)
		}
	}
}

// A restart let the node rejoin, which the replacement does not.
func TestRestartGetsANote(t *testing.T) {
	for line, want := range map[string]bool{"systemctl restart keepalived": true, "systemctl restart nginx || killall keepalived": false} {
		found := newSearch("keepalived", line).findings("x:1", line)
		if len(found) != 1 || strings.Contains(found[0].Fix, "haven node online") != want {
			t.Errorf("%s: found %+v", line, found)
		}
	}
}

// A resource's check, and the real servers, are tried only where the group is served.
func TestTryOwnerChecks(t *testing.T) {
	exec := func(program string) *config.HealthCheck {
		check := config.DefaultCheck(config.CheckExec)
		check.Command = []string{program}
		check.Timeout = 20 * time.Second
		return &check
	}
	for _, test := range []struct {
		resource, server string // the other real server is always down
		serves           bool
		want             string
	}{
		{"/bin/true", "/bin/true", true, ""},
		{"/bin/false", "/bin/false", false, ""},
		{"/bin/false", "/bin/true", true, "the check of app fails"},
		{"/bin/true", "/bin/false", true, "every real server"},
	} {
		m := new(fixture).machine(t)
		g := &m.Cluster.Groups[0]
		g.Resources = append(g.Resources, config.Resource{Name: "app", Agent: "app", Check: &config.ResourceCheck{HealthCheck: *exec(test.resource)}})
		m.Directors = map[string][]config.Director{g.Name: {{
			Virtual: []config.Virtual{{Protocol: "tcp", Address: netip.MustParseAddrPort("10.0.0.100:80")}},
			Servers: []config.RealServer{
				{Address: netip.MustParseAddrPort("10.0.0.31:80"), Check: exec("/bin/false")},
				{Address: netip.MustParseAddrPort("10.0.0.32:80"), Check: exec(test.server)},
			},
		}}}
		if test.serves {
			m.Interfaces[0].Prefixes = append(m.Interfaces[0].Prefixes, netip.MustParsePrefix("10.0.0.100/24"))
		}
		if err := m.TryChecks(t.Context(), asCaller{}, t.TempDir()); err != nil {
			t.Fatal(err)
		}
		found := m.failedChecks
		if len(found) == 0 && test.want == "" {
			continue
		}
		if test.want == "" || len(found) != 1 || found[0].Level != problem.Crit || !strings.Contains(found[0].Headline, test.want) {
			t.Errorf("%+v: found %+v", test, found)
		}
	}
}

// asCaller runs programs as the test's own user.
type asCaller struct{ resources.Programs }

func (r asCaller) Run(ctx context.Context, c process.Command) (process.Output, error) {
	c.User = ""
	return r.Programs.Run(ctx, c)
}

func TestTryChecks(t *testing.T) {
	for _, test := range []struct {
		name, script string
		need         config.Need
		serves       bool
		runs         bool
		level        problem.Level
	}{
		{"it passes", "exit 0", config.Need{Strict: true}, true, true, problem.OK},
		{"strict, on the owner", "exit 1", config.Need{Strict: true}, true, true, problem.Crit},
		{"strict, on a standby", "exit 1", config.Need{Strict: true}, false, true, problem.Warn},
		{"with a weight", "exit 1", config.Need{Weight: 20}, true, true, problem.Warn},
		{"it may stop keepalived", "false && systemctl stop keepalived", config.Need{Weight: 20}, true, false, problem.Crit},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			runs := filepath.Join(dir, "runs")
			m := new(fixture).machine(t)
			needCheck(m, test.need, "/bin/sh", "-c", "echo check >>"+runs+"; "+test.script)
			m.Cluster.Checks[0].Fall = 3
			m.Cluster.Groups[0].Hooks.Start = []string{"/bin/sh", "-c", "echo hook >>" + runs}
			if test.serves {
				m.Interfaces[0].Prefixes = append(m.Interfaces[0].Prefixes, netip.MustParsePrefix("10.0.0.100/24"))
			}
			if err := m.TryChecks(t.Context(), asCaller{}, dir); err != nil {
				t.Fatal(err)
			}
			found := runChecks(t.Context(), m)
			level := problem.OK
			for _, f := range found {
				level = max(level, f.Level)
			}
			log, _ := os.ReadFile(runs)
			if level != test.level || (string(log) == "check\n") != test.runs {
				t.Errorf("it has run %q, and found %+v", log, found)
			}
		})
	}
}
