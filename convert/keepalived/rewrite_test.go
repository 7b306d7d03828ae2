package keepalived

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestStops runs converted scripts: they pass while the service is up, and fail where they have stopped keepalived.
func TestStops(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	// No test may reach a keepalived that really runs.
	for _, name := range strings.Fields("systemctl service killall pkill pidof pgrep ps") {
		write(name, "true\n")
	}
	write("sudo", `"$@"`)
	write("other.sh", "echo leaving\nkillall keepalived\n")
	for _, stop := range []string{
		"systemctl stop keepalived",
		"sudo DIR/systemctl --no-block stop keepalived.service >/dev/null 2>&1",
		"systemctl stop haproxy keepalived",
		"systemctl disable --now keepalived",
		"systemctl restart keepalived",
		"service keepalived stop &",
		"DIR/init.d/keepalived stop",
		"killall -9 keepalived",
		"pkill -f /usr/sbin/keepalived",
		`systemctl stop "$unit"`,
		"$stop",
		"kill -TERM $(cat DIR/keepalived.pid)",
		"kill `pidof keepalived`",
		"[ -f DIR/keepalived.pid ] && kill $(<DIR/keepalived.pid)",
		"ps -ef | grep [k]eepalived | grep -v grep | awk '{print $2}' | xargs kill -9",
		`pid=$(pgrep keepalived); if [ -n "$pid" ]; then kill $pid; fi`,
		"for p in $(ps ax | grep keepalived | cut -c1-5); do kill -9 $p; done",
		"(cd / && pkill keepalived) | cat",
		"out=$(systemctl stop keepalived 2>&1)",
		"f() { killall keepalived; }; f",
		"systemctl is-active keepalived && sh -c 'service keepalived stop'",
		"DIR/other.sh now",
		"echo 'systemctl stop keepalived'; systemctl stop keepalived",
	} {
		write("check.sh", "#!/bin/bash\nunit=keepalived\nstop='systemctl stop keepalived'\nif [ \"$1\" = \"$STATE\" ]; then\n"+stop+"\nfi\nexit 0\n")
		c := convert(t, "vrrp_script chk {\nscript \""+dir+"/check.sh down\"\n}\n"+watched("track_script {\nchk\n}"))
		argv := c.Cluster.Checks[0].Command
		for _, state := range []string{"up", "down"} {
			cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			cmd.Env = []string{"STATE=" + state, "PATH=" + dir + ":/usr/bin:/bin"}
			if out, err := cmd.CombinedOutput(); (err == nil) != (state == "up") {
				t.Errorf("%s, %s: %v: %s\n%q", stop, state, err, out, argv)
			}
		}
		if text := c.Warnings.Error(); !strings.Contains(text, "treats that stop as a failure") || strings.Contains(text, "is unchanged") {
			t.Errorf("%s: %s", stop, text)
		}
	}
}

// What is no stop, or cannot be replaced, does not count as one. The latter is reported.
func TestOtherUsesOfKeepalived(t *testing.T) {
	for body, reported := range map[string]bool{
		"# systemctl stop keepalived\nlogger -t keepalived stop; cd /etc/keepalived": false,
		"killall -0 keepalived && kill -HUP $(pidof keepalived)":                     false,
		"ps -ef | grep nginx | grep -v keepalived | xargs kill":                      false,
		"user=keepalived; mysqladmin -u $user ping":                                  false,
		"ssh n2 systemctl stop keepalived":                                           true,
		"#!/usr/bin/python3\nos.system('service keepalived stop')":                   true,
	} {
		c := withScript(t, "vrrp_script chk {\nscript /opt/check.sh\nweight -20\n}\n"+watched("track_script {\nchk\n}"), "check.sh", body)
		if text := c.Warnings.Error(); c.Cluster.Groups[0].Needs[0].Strict || strings.Contains(text, "is unchanged") != reported {
			t.Errorf("%s\n%s", body, text)
		}
	}
}

// The plan searches the scripts that the converter has not seen.
func TestUnseenScript(t *testing.T) {
	path := filepath.Join(t.TempDir(), "elsewhere.sh")
	step := convert(t, watched("notify_master "+path)).Plan.Steps[0]
	for text, stops := range map[string]bool{"/etc/init.d/keepalived stop": true, "pkill keepalived": true, "grep stop /etc/keepalived/state": false} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := exec.CommandContext(t.Context(), "sh", "-c", step.Commands[0]).Run(); (err != nil) != stops {
			t.Errorf("%s: %v", text, err)
		}
	}
}
