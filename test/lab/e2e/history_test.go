package e2e

import (
	"strings"
	"testing"
	"time"

	"haven/test/lab/testcluster"
)

// Every node has the history after all daemons restart, even a node that was down and lost
// its store. The web page shows the running group.
func TestHistoryOutlivesDaemons(t *testing.T) {
	t.Parallel()
	c := begin(t, andWitness, options{more: `page = ":9695"`})
	c.formed()
	c.runsOn("n1", andWitness.all()...)
	c.must(c.Stop("n2", soon))
	c.ok("n1", "resource", "stop", "web")
	c.ok("n1", "resource", "start", "web")
	c.must(c.Stop("n1", soon))
	c.must(c.Stop("w1", soon))
	if out, err := c.Lab.Node("n2").Run(soon, "/bin/sh", "-c", "rm -r "+testcluster.StateDir(c.Lab.Node("n2"))+"/*"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.must(c.Start())
	c.formed()
	c.runsOn("n1", andWitness.all()...)
	has := func(node string, words ...string) {
		t.Helper()
		out := c.ok(node, "history", "--since", "10m")
		for _, want := range words {
			if strings.Count(out, want) != 1 {
				t.Errorf("the history on %s has %d matches for %q:\n%s", node, strings.Count(out, want), want, out)
			}
		}
	}
	const stopped = "stopping web on n1"
	has("n1", stopped, "n2 shut down cleanly", "n1 is exiting: clean shutdown") // only n1 saw the last event
	has("n2", stopped)
	has("w1", "n2 shut down cleanly")
	page, err := c.Lab.Node("n2").Run(5*time.Second, "/bin/bash", "-c", `exec 3<>/dev/tcp/127.0.0.1/9695; printf 'GET / HTTP/1.0\r\n\r\n' >&3; cat <&3`)
	if err != nil || !strings.HasPrefix(page, "HTTP/1.0 200 OK") || !strings.Contains(page, "running on n1") {
		t.Errorf("%v: %.300q", err, page)
	}
}
