package keepalived

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/config/haventoml"
	"haven/convert/changeover"
	"haven/internal/phrase"
)

// watched returns a vrrp_instance with priority 100 and the given track block.
func watched(track string) string {
	return vrrp("web", 1, 100, track+"\nvirtual_ipaddress {\n10.0.0.100/24\n}")
}

// withScript converts one node's file, beside which lies a script of that name.
func withScript(t *testing.T, text, name, body string) *changeover.Conversion {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"n1.conf": text, "n2.conf": strings.Replace(text, "priority 100", "priority 90", 1), name: body} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Load([]Source{{"n1", filepath.Join(dir, "n1.conf")}, {"n2", filepath.Join(dir, "n2.conf")}})
	if err != nil {
		t.Fatal(err)
	}
	parse(t, c, pair)
	return c
}

const pair = "n1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n"

// TestScripts: a vrrp_script becomes a native check only if all of it means that check.
func TestScripts(t *testing.T) {
	for _, test := range []struct {
		script string // as in the file
		want   string
	}{
		{`"killall -0 haproxy"`, "process haproxy"},
		{`'/usr/bin/killall -0 haproxy'`, "process haproxy"},
		{`"killall -0 memcached && exit 0 || exit 1"`, "process memcached"},
		{`"/sbin/pidof nginx"`, "process nginx"},
		{`"pgrep -x nginx > /dev/null 2>&1"`, "process nginx"},
		{`"/usr/bin/systemctl is-active --quiet haproxy"`, "unit haproxy"},
		{`"</dev/tcp/127.0.0.1/80"`, "tcp :80"},
		{`"bash -c '</dev/tcp/localhost/6443'"`, "tcp :6443"},
		{`"nc -z -w 2 10.0.0.9 3306"`, "tcp 10.0.0.9:3306"},
		{`"/bin/ping -c 1 -W 1 10.0.0.1"`, "ping 10.0.0.1"},
		{`"/bin/sh -c 'pidof nginx 2>/dev/null || exit 1'"`, "process nginx"},

		{`"pgrep redis"`, "/usr/bin/env pgrep redis"},
		{`"pkill -0 haproxy"`, "/usr/bin/env pkill -0 haproxy"},
		{`"pidof nginx php-fpm"`, "/usr/bin/env pidof nginx php-fpm"},
		{`"nc -zu 127.0.0.1 53"`, "/usr/bin/env nc -zu 127.0.0.1 53"},
		{`"nc -z 10.0.0.100 80"`, "/usr/bin/env nc -z 10.0.0.100 80"},
		{`"ping -c 3 10.0.0.1"`, "/usr/bin/env ping -c 3 10.0.0.1"},
		{`"pgrep -f 'java -jar'"`, "/usr/bin/env pgrep -f 'java -jar'"},
		{`"/usr/sbin/service haproxy status"`, "/usr/sbin/service haproxy status"},
		{`"ss -lnu | grep :53"`, "/bin/sh -c 'ss -lnu | grep :53'"},
		{`"sh -c 'pidof nginx || exit 0'"`, "/usr/bin/env sh -c 'pidof nginx || exit 0'"},
		{`"! pidof nginx"`, "/bin/sh -c '! pidof nginx'"},
		{`"curl -f http://localhost/?a=1&b=2"`, "/usr/bin/env curl -f 'http://localhost/?a=1&b=2'"},
		{`"/opt/check.sh a"`, "/opt/check.sh a"}, // although this node's copy is a pidof
		{`"/opt/chk_mysql.sh"`, "/opt/chk_mysql.sh"},
	} {
		text := "global_defs {\nscript_user root\n}\nvrrp_script chk {\n script " + test.script + "\n interval 5\n timeout 4\n fall 3\n rise 2\n}\n"
		c := withScript(t, text+watched("track_script {\nchk\n}"), "check.sh", "pidof nginx\n").Cluster.Checks[0]
		got := string(c.Type) + " " + c.Subject
		if c.Address.IsValid() {
			got += c.Address.String()
		}
		if c.Port != 0 {
			got += fmt.Sprint(":", c.Port)
		}
		if c.Type == config.CheckExec && c.User == "root" {
			got = phrase.Shell(c.Command...)
		}
		timing := fmt.Sprint(c.Interval, c.Fall, c.Rise)
		keepsTimeout := c.Timeout == 4*time.Second || c.Subject != ""
		if got != test.want || timing != "5s 3 2" || !keepsTimeout {
			t.Errorf("%s\ngot %s, %s, %s; want %s", test.script, got, timing, c.Timeout, test.want)
		}
	}
}

// A script that restarts its service runs as it is, and gets the time that it sleeps.
func TestScriptThatRestarts(t *testing.T) {
	c := withScript(t, "vrrp_script chk {\nscript /opt/check.sh\ninterval 2\nweight -5\n}\n"+watched("track_script {\nchk\n}"),
		"check.sh", "pidof nginx && exit\n/usr/sbin/nginx # sleep 9\nsleep 2\npidof nginx || systemctl stop keepalived\n")
	s := c.Cluster.Checks[0]
	if s.Timeout != 7*time.Second || !s.Daemonizes || !slices.Equal(s.Command, []string{"/opt/check.sh"}) {
		t.Errorf("%+v", s)
	}
}

// keepalived ignores a track_script whose script it has not read yet.
func TestScriptDefinedTooLate(t *testing.T) {
	c := convert(t, watched("track_script {\nchk\n}")+"vrrp_script chk {\nscript /opt/check.sh\n}\n")
	if len(c.Cluster.Checks) > 0 || !strings.Contains(c.Warnings.Error(), "it is defined further down") {
		t.Error(c.Cluster.Checks, c.Warnings)
	}
}

// TestTracks: what the instances track becomes needs, with which the group moves as it did.
func TestTracks(t *testing.T) {
	const (
		scripts = "vrrp_script a {\nscript \"pidof a\"\n}\nvrrp_script b {\nscript \"pidof b\"\n}\n"
		back    = "auto_failback = true"
	)
	track := func(lines ...string) string { return "track_script {\n" + strings.Join(lines, "\n") + "\n}\n" }
	file := func(lines string) string { return "track_file {\n" + lines + "\n}\n" }
	const files, process = "vrrp_track_file f {\nfile /run/f\n}\n", "vrrp_track_process p {\nprocess squid\nquorum 2\ndelay 3\n}\n"
	for _, test := range []struct {
		name          string
		top           string // in both files
		first, second string // in the instances; an empty second is the first
		priority      int    // of n2; n1 has 100
		keys          []string
		warning       string // empty: none about where the group is
	}{
		{"no weight", "", track("a"), "", 90, []string{back, `needs = [{ check = "a", strict = true }]`}, ""},
		{"negative", "", track("a weight -20"), "", 90, []string{back, `needs = ["a"]`}, ""},
		{"positive", "", track("a weight 2"), "", 99, []string{back, `needs = ["a"]`}, ""},
		{"with a fault hook", "", track("a weight -20") + "notify_fault /bin/true", "", 90, []string{back, `{ check = "a", weight = 20 }`}, ""},
		{"with a backup hook", "", track("a weight -20") + "notify_backup /bin/true", "", 90, []string{`{ check = "a", weight = 20 }`}, ""},
		{"two", "", track("a weight -40", "b weight -5"), "", 90,
			[]string{back, `needs = [{ check = "a", weight = 40 }, { check = "b", weight = 5 }]`, "preference = 10"}, ""},
		{"too small", "", track("a weight -5"), "", 90, []string{back, "preference = 10"}, "n1 keeps priority 95, and n2 has 90. Haven behaves the same"},
		{"a tie", "", track("a weight -10"), "", 90, []string{"move_by_weight = true", "preference = 10"}, "does not move web with keepalived"},
		{"equal priorities", "", track("a weight -10"), "", 100, []string{`eth0", needs = ["a"] }`}, ""},
		{"equal, and two", "", track("a weight 10", "b weight 3"), "", 100, []string{"move_by_weight = true"}, ""},
		{"nopreempt", "", "nopreempt\n" + track("a weight -20"), "", 90, []string{`eth0", needs = [{ check = "a", weight = 20 }] }`},
			"with nopreempt, n2 does not take over"},
		{"nopreempt on the first", "", "nopreempt\n" + track("a weight -20"), track("a weight -20"), 90, []string{`eth0", needs = ["a"] }`},
			"if web is on n2 and a fails on n2, it ends up on n2 with keepalived, but on n1 with Haven"},
		{"a bonus on the second", "", "preempt", track("a weight 20"), 90, []string{`"n2,n1 `, `needs = ["a-n2"]`, `nodes = ["n2"]`}, ""},
		{"on one node", "", track("a"), "preempt", 90, []string{`{ check = "a-n1", strict = true }`, `nodes = ["n1"]`}, ""},
		{"reverse", "", track("a weight 20 reverse"), "", 90,
			[]string{`needs = ["a"]`, `["/bin/sh", "-c", "! \"$@\"", "sh", "/usr/bin/env", "pidof", "a"]`}, ""},
		{"in a sync group", "vrrp_sync_group web {\ngroup {\nweb\n}\n" + track("b weight -20") + "}\n",
			track("a weight -20") + "track_interface {\neth1 weight 1\n}", "", 90,
			[]string{`needs = [{ check = "eth1", strict = true }, "b"]`}, "keepalived ignores a in web"},
		{"interfaces", "", "track_interface {\neth0\neth1\n}", "track_interface {\nens4\n}", 90,
			[]string{`[{ check = "eth1-n1", strict = true }, { check = "ens4-n2", strict = true }]`}, ""},
		{"an address on another interface", "", "nopreempt\nvirtual_ipaddress {\n10.0.1.100/24 dev eth1\n}", "", 90,
			[]string{`10.0.1.100/24/eth1 10.0.0.100/24/eth0", needs = [{ check = "eth0", strict = true }]`}, ""},
		{"a weight for its own interface", "", "track_interface {\neth0 weight -5\n}\nvirtual_ipaddress {\n10.0.1.100/24 dev eth1\n}", "", 90,
			[]string{`needs = [{ check = "eth0", strict = true }]`}, ""},
		{"dont_track_primary", "", "dont_track_primary", "", 90, nil, "dont_track_primary is omitted"},
		{"pidof", "vrrp_script p {\nscript \"pidof p\"\nweight 20\n}\n", track("p"), "", 90, nil, "follows the link from pidof to killall5"},
		{"processes", process, "track_process {\np\n}", "", 90, []string{"[ $n -ge 2 ]", "fall = 4"}, ""},
		{"a file", files, file("f weight 0"), "", 90, []string{"strict = true", `"! grep -qs '[1-9]' /run/f"`}, ""},
		{"a file with a weight", files, file("f weight 20"), "", 90, []string{`needs = ["f"]`, `"grep -qs '^ *[1-9]' /run/f"`}, "counts as 1"},
	} {
		t.Run(test.name, func(t *testing.T) {
			const address = "\nvirtual_ipaddress {\n10.0.0.100/24\n}"
			if test.second == "" {
				test.second = test.first
			}
			c := convert(t, scripts+test.top+vrrp("web", 1, 100, test.first+address), scripts+test.top+vrrp("web", 1, test.priority, test.second+address))
			parse(t, c, pair)
			got, warning := haventoml.FormatFragment(&c.Cluster), c.Warnings.Error()
			for _, key := range test.keys {
				if !strings.Contains(got, key) {
					t.Errorf("%s is missing in:\n%s", key, got)
				}
			}
			if !strings.Contains(warning, test.warning) || test.warning == "" && strings.Contains(warning, "with keepalived") {
				t.Error(warning)
			}
		})
	}
}

// A script runs as the user that keepalived chooses, and the plan confirms that choice on the nodes.
func TestScriptUser(t *testing.T) {
	if userExists(defaultUser) {
		t.Skip("this machine has the user " + defaultUser)
	}
	const script = "vrrp_script chk {\nscript /opt/check.sh\n}\n"
	global := func(lines string) string { return "global_defs {\n" + lines + "\n}\n" }
	for _, test := range []struct {
		name, text, user string
		step             string // the plan's command; empty: there is none
		warns            bool
	}{
		{"the default", script, "root", "! getent passwd keepalived_script", false},
		{"script security", global("enable_script_security") + script, "keepalived_script", "id keepalived_script", true},
		{"script_user", global("enable_script_security\nscript_user root") + script, "root", "", false},
		{"script_user comes too late", script + global("script_user nobody"), "root", "! getent passwd keepalived_script", false},
		{"its own user", global("enable_script_security") + strings.Replace(script, "}", "user nobody\n}", 1), "nobody", "id nobody", false},
		{"a missing user", global("script_user nonesuch") + script, "nonesuch", "id nonesuch", true},
		{"killall needs root", global("script_user nobody") + strings.Replace(script, "/opt/check.sh", `"killall -0 a"`, 1), "nobody", "id nobody", false},
	} {
		c := convert(t, test.text+watched("track_script {\nchk\n}"))
		step := ""
		if first := c.Plan.Steps[0]; strings.Contains(first.Description, "users") {
			step = strings.Join(first.Commands, "; ")
		}
		warns := strings.Contains(c.Warnings.Error(), "keepalived skips them")
		if user := c.Cluster.Checks[0].User; user != test.user || step != test.step || warns != test.warns {
			t.Errorf("%s: user %s, step %q\n%v", test.name, user, step, c.Warnings)
		}
	}
}
