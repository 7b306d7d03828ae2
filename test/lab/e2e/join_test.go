package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// systemctl is a fake systemctl that starts and stops havend.
const systemctl = `#!/bin/sh
dir=%s/$(uname -n)
alive() { kill -0 "$(cat /run/havend.pid 2>/dev/null)" 2>/dev/null; }
case $1 in
enable) touch /run/enabled ;;
start)
	[ -e /run/enabled ] || { echo "a daemon that is not enabled is missing after a reboot"; exit 1; }
	[ ! -e /run/broken ] || . /run/broken
	setsid %s </dev/null >>"$dir/havend.log" 2>&1 &
	echo $! >/run/havend.pid
	until [ -S /run/haven/haven.sock ]; do
		alive || exit 1
		sleep 0.1
	done
	;;
stop|disable)
	alive && kill "$(cat /run/havend.pid)"
	while alive; do sleep 0.1; done
	;;
esac
`

// fresh makes a node look like a machine on which Haven has just been installed.
func (c *cluster) fresh(node string) {
	c.Helper()
	out, err := c.Lab.Node(node).Run(soon, "/bin/sh", "-c", "rm -f /etc/haven && mkdir -p /etc/haven && mount -t tmpfs none /var/lib && mkdir /var/lib/haven")
	if err != nil {
		c.Fatal(err, out)
	}
}

// types runs a shell command on a node, with the haven under test in PATH.
func (c *cluster) types(node, line string) (string, error) {
	return c.Lab.Node(node).Run(2*time.Minute, "/bin/sh", "-c", "PATH="+filepath.Dir(c.Programs.Haven)+":$PATH; "+line)
}

// untouched fails the test if a node has a key, a configuration, state or a daemon.
func (c *cluster) untouched(node string) {
	c.Helper()
	const nothing = `ls -A /etc/haven /var/lib/haven; ` +
		`[ ! -e /etc/haven/key ] && [ ! -e /etc/haven/haven.toml ] && [ -z "$(ls -A /var/lib/haven)" ] && ! kill -0 "$(cat /run/havend.pid)"`
	if out, err := c.types(node, nothing); err != nil {
		c.Errorf("something is left on %s: %v\n%s", node, err, out)
	}
}

// Three fresh machines form a cluster with only the commands from the guide. They find each
// other again after a restart. Then two of them leave.
func TestInitJoinLeave(t *testing.T) {
	t.Parallel()
	c := begin(t, threeNodes, options{links: 2, start: []string{}})
	c.must(os.MkdirAll(filepath.Join(c.Lab.Dir(), "bin"), 0o755))
	c.must(os.WriteFile(filepath.Join(c.Lab.Dir(), "bin", "systemctl"), fmt.Appendf(nil, systemctl, c.Lab.Dir(), c.Programs.Havend), 0o755))
	for _, n := range c.shape.nodes {
		c.fresh(n)
	}
	does := func(node, line string) string {
		t.Helper()
		out, err := c.types(node, line)
		if err != nil {
			t.Fatalf("%s on %s: %v\n%s", line, node, err, out)
		}
		t.Logf("%s# %s\n%s", node, line, out)
		return out
	}
	refuses := func(node, line, why string) {
		t.Helper()
		out, err := c.types(node, line)
		if err == nil || !strings.Contains(out, why) {
			t.Errorf("%s on %s: %v, and not %q:\n%s", line, node, err, why, out)
		}
		t.Logf("%s# %s\n%s", node, line, out)
		c.untouched(node)
	}
	tokenOf := func(out string) string {
		t.Helper()
		_, token, ok := strings.Cut(out, "token: ")
		if !ok {
			t.Fatal("no token in: ", out)
		}
		return strings.TrimSpace(token)
	}
	join := func(token string) string { return "echo " + token + " | haven join 10.77.1.11" }
	invited := func(host string) string { return tokenOf(does(host, "haven invite")) }

	token := tokenOf(does("n1", "haven init 10.77.1.100/24 --address 10.77.1.11 --address 10.77.2.11"))
	c.soon("web runs on n1", func() error { return c.Runs("n1", "web", "n1") })
	refuses("n2", join("ABCDEFGHIJKLMNOPQRSTUVWXYZ"), "not accepted")
	c.must(c.Lab.Node("n2").Cut(1))
	refuses("n2", join(token), "10.77.2.")
	c.must(c.Lab.Node("n2").Join(1))
	c.soon("the link works again", func() error { // the kernels still wait for lost ARP replies
		_, err := c.types("n2", "bash -c ': </dev/tcp/10.77.2.11/694'")
		return err
	})
	// A failed join cleans up even if the terminal hangs up, and keeps the operator's own
	// file.
	does("n2", "echo mine >/etc/haven/haven.toml.mine; echo 'kill -HUP $PPID; exit 1' >/run/broken")
	refuses("n2", join(token), "all changes have been rolled back")
	does("n2", "rm /run/broken /etc/haven/haven.toml.mine")
	c.soon("n1 is the only member", func() error {
		if r, err := c.Status("n1"); err != nil || r.Pending != "" || len(r.Nodes) != 1 {
			return fmt.Errorf("%w, pending %q, %+v", err, r.Pending, r.Nodes)
		}
		return nil
	})
	// Its start fails after the other node has admitted it. It is a node then, and keeps its files.
	does("n2", `cat >/run/broken <<'END'
rm /run/broken
systemctl start
until haven history | grep -q 'n2 has joined' && ! haven status --json | grep -q '"pending":'; do sleep 0.1; done
systemctl stop
exit 1
END`)
	does("n2", join(token))
	c.formed("n1", "n2")
	// Both stores begin with a snapshot that knows only n1.
	for _, n := range []string{"n2", "n1"} {
		does(n, "systemctl stop; systemctl start")
		c.formed("n1", "n2")
	}
	refuses("n3", join(token), "haven invite")
	does("n3", strings.Replace(join(invited("n2")), "10.77.1.11", "10.77.1.12 --witness", 1))
	c.formed()

	// n1 alone would have no quorum.
	does("n3", "systemctl stop")
	c.soon("n2 knows that n3 is away", func() error { return c.Online("n2", "n1", "n2") })
	if out, err := c.types("n2", "haven leave --force"); err == nil || !strings.Contains(out, "first bring n3 back") {
		t.Fatalf("n2 leaves while the witness is away: %v\n%s", err, out)
	}
	does("n3", "systemctl start")
	c.formed()

	if out := does("n2", "haven leave --force"); strings.Contains(out, "haven node online") {
		t.Errorf("a node that has left is told how to end its standby:\n%s", out)
	}
	c.untouched("n2")
	c.formed("n1", "n3")
	// n1's daemon dies after it has handed out the file. Its successor completes the join.
	fifo := filepath.Join(c.Lab.Dir(), "handed")
	does("n2", fmt.Sprintf("mkfifo %s; echo 'echo >%[1]s; read killed <%[1]s' >/run/broken", fifo))
	token = invited("n1")
	restarted := make(chan error, 1)
	go func() {
		restarted <- second(c.types("n1", fmt.Sprintf("read handed <%s; kill -9 $(cat /run/havend.pid); systemctl stop; echo >%[1]s; systemctl start", fifo)))
	}()
	joinWithJSON := strings.Replace(join(token), "haven join", "haven --json join", 1)
	if out := does("n2", joinWithJSON); !strings.HasSuffix(out, `{"cluster":"haven","node":"n2","changed":true}`+"\n") {
		t.Errorf("join --json printed %q", out)
	}
	c.must(<-restarted)
	c.formed()
	// A witness cannot take itself out. When a node has done that, haven leave cleans up.
	if out, err := c.types("n3", "haven leave --force"); err == nil || !strings.Contains(out, "a witness cannot change the configuration") {
		t.Fatalf("the witness leaves: %v\n%s", err, out)
	}
	does("n1", "haven configure show | grep -v '^n3 *=' | haven configure apply --force -")
	c.soon("n3 is told of its removal", func() error { return second(c.types("n3", "test -e /var/lib/haven/removed")) })
	does("n3", "haven leave --force")
	c.formed("n1", "n2")
	if out := does("n2", "haven --json leave --force"); out != `{"left":"haven"}`+"\n" {
		t.Errorf("leave --json printed %q", out)
	}
	c.formed("n1")
	c.must(c.Runs("n1", "web", "n1"))
}
