package keepalived

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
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

// A notify_down that only stops keepalived is replaced by the check. Any other is reported.
func TestNotifyDownOfOwnService(t *testing.T) {
	for body, reported := range map[string]bool{"pkill keepalived\nexit 0": false, "mail root </dev/null\npkill keepalived": true} {
		path := filepath.Join(t.TempDir(), "down.sh")
		if err := os.WriteFile(path, []byte(body), 0o600); err != nil {
			t.Fatal(err)
		}
		c := convert(t, vrrp("web", 1, 100, oneAddress)+
			"virtual_server 10.0.0.100 3306 {\nprotocol TCP\nreal_server 10.0.0.11 3306 {\nnotify_down "+path+"\nTCP_CHECK {\n}\n}\n}\n")
		if text := c.Warnings.Error(); !strings.Contains(text, "becomes a check") || strings.Contains(text, "is omitted") != reported {
			t.Errorf("%s\n%s", body, text)
		}
	}
}
