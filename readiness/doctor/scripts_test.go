package doctor

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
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
	{name: "after the migration, a script's words do not count", change: withCheck("/opt/check.sh"),
		files: map[string]string{"/opt/check.sh": "#!/bin/sh\n  killall keepalived\n"}},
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

// The obvious lines stop a migration, and the script is listed for review in any case.
func TestLinesOnTheOldManager(t *testing.T) {
	for line, stops := range map[string]bool{
		"pgrep nginx || sudo /bin/systemctl stop keepalived.service # give up": true,
		"if [ -e /root/broken ]; then service keepalived stop; fi":             true,
		"/etc/init.d/keepalived stop &":                                        true,
		"killall -9 keepalived":                                                true,
		"pkill keepalived":                                                     true,
		"kill -15 $(cat /var/run/keepalived.pid)":                              true,
		"ps -ef | grep keepalived | awk '{print $2}' | xargs kill -9":          true,
		"os.system('service keepalived stop')":                                 true,
		"echo down; killall keepalived":                                        true,
		"systemctl is-active keepalived || exit 1":                             true,
		`echo "/etc/init.d/heartbeat stop" | at now`:                           true,
		"/usr/share/heartbeat/hb_standby all":                                  true,
		`[ "$(cl_status rscstatus)" = all ] # of heartbeat`:                    true,

		"haven node standby --or systemctl stop keepalived":              false,
		"killall keepalived # haven: ignore":                             false,
		"# systemctl stop keepalived":                                    false,
		"sleep 1 # killall keepalived":                                   false,
		`echo "$(date) systemctl stop keepalived" >>/var/log/keepalived`: false,
		`subject="keepalived service on $HOST is stopped"`:               false,
		"/etc/keepalived/redis.sh stop":                                  false,
		"killall pt-heartbeat":                                           false,
		"/usr/lib/ocf/resource.d/heartbeat/Filesystem stop":              false,
	} {
		f := fixture{files: map[string]string{"/opt/check.sh": "#!/bin/sh\n" + line}}
		m := f.machine(t)
		needCheck(m, config.Need{}, "/bin/sh", "/opt/check.sh")
		m.Replaces = "keepalived"
		if strings.Contains(line, "heartbeat") {
			m.Replaces = "heartbeat"
		}
		found := checkScripts(t.Context(), m)
		if len(found) == 0 {
			t.Fatalf("%s: the script is not listed", line)
		}
		review := found[len(found)-1]
		if review.Level != problem.Warn || review.Cause != "/opt/check.sh" {
			t.Errorf("%s: the list is %+v", line, review)
		}
		if named := found[0].Part == "/opt/check.sh:2"; named != stops {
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
		m.TryChecks(t.Context(), asCaller{})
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
		{"it has been changed", "false && haven node standby --or kill $pid", config.Need{Weight: 20}, true, false, problem.OK},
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
			m.Replaces = "keepalived"
			m.TryChecks(t.Context(), asCaller{})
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
