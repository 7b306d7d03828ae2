package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// teller is the program of the tests' alert: each event becomes a line of
// "alerts", from whichever node.
const teller = `#!/bin/sh
echo "$HAVEN_KIND/$HAVEN_EVENT/$HAVEN_LEVEL group=$HAVEN_GROUP node=$HAVEN_NODE by $HAVEN_SENDER: $HAVEN_TEXT" >>%s/alerts
`

const telling = `
[alerts.ops]
exec = "/etc/alert.sh"
level = "info"
`

// told are the alerts so far that begin so.
func (c *cluster) told(begin string) (lines []string) {
	text, err := os.ReadFile(filepath.Join(c.dir, "alerts"))
	if err != nil && !os.IsNotExist(err) {
		c.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, begin) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

// once waits for an alert, and then sees that it has come only once.
func (c *cluster) once(begins ...string) {
	c.Helper()
	for _, begin := range begins {
		c.soon("alert "+begin, func() error {
			if len(c.told(begin)) == 0 {
				return fmt.Errorf("nobody has told it")
			}
			return nil
		})
	}
	c.stays("each alert came once", func() error {
		for _, begin := range begins {
			if lines := c.told(begin); len(lines) != 1 {
				return fmt.Errorf("told %d times:\n%s", len(lines), strings.Join(lines, "\n"))
			}
		}
		return nil
	})
}

// Whatever happens is told by one node, whoever sees it.
func TestEachHappeningIsToldOnce(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{rest: telling})
		c.formed()
		c.runsOn("n1", shape.all()...)
		c.once("group/starts/info group=web node=n1 by ")

		c.ok("n1", "resource", "move", "web", "n2", "--wait")
		c.once("order/order/info group=web", "group/moved/warn group=web node=n2 by ")

		c.Lab.Node("n2").PowerCut()
		c.runsOn("n1", c.others("n2")...)
		c.once("node/lost/error group= node=n2 by ", "group/moved/warn group=web node=n1 by ")

		c.boot("n2")
		c.formed()
		c.once("node/back/warn group= node=n2 by ")
		if again := c.told("group/moved/"); len(again) != 2 {
			t.Errorf("moves:\n%s", strings.Join(again, "\n"))
		}
	})
}

// The coordinator, which tells what the log says, is lost itself.
func TestTheLossOfTheCoordinatorIsTold(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{rest: telling})
		c.formed()
		c.runsOn("n1", shape.all()...)
		c.Lab.Node("n1").PowerCut()
		c.runsOn("n2", c.others("n1")...)
		c.once("group/moved/warn group=web node=n2 by ")
		if lines := c.told("node/lost/error group= node=n1 "); len(lines) != 1 {
			t.Errorf("the loss was told %d times: %q", len(lines), lines)
		}
	})
}

// A shot is told when it is fired and when it has hit, each by one node.
func TestAShotIsTold(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{rest: telling, fencing: true, groups: map[string]string{"web": `{ line = "n1 10.77.1.100/24 site", requires = "fencing" }`}})
		c.formed()
		c.runsOn("n1", shape.all()...)
		c.Lab.Node("n1").PowerCut()
		c.once("fencing/fenced/warn group= node=n1 by ", "group/moved/warn group=web node=n2 by ")
		fired := 0
		for _, line := range c.told("fencing/fencing/warn group= node=") {
			if strings.Contains(line, ": fencing n1: ") {
				fired++
			}
		}
		if fired != 1 {
			t.Errorf("the shot was told %d times: %q", fired, c.told("fencing/"))
		}
	})
}

// A failure is told once, with what the log knows of it.
func TestAFailureIsToldOnce(t *testing.T) {
	t.Parallel()
	c := begin(t, threeNodes, options{rest: telling})
	c.formed()
	c.runsOn("n1", threeNodes.nodes...)
	pid := c.pid("n1", "web")
	c.must(second(c.Lab.Node("n1").Run(5*time.Second, "/bin/kill", "-9", pid)))
	c.once("group/failed/error group=web node=n1 by ")
	c.runsOn("n1", threeNodes.nodes...)
}

func TestAlertsAreTested(t *testing.T) {
	t.Parallel()
	c := begin(t, twoNodes, options{rest: telling + "[alerts.broken]\nexec = \"/etc/no-such-program\"\n"})
	c.formed()
	if out := c.ok("n2", "alerts", "test", "ops"); !strings.Contains(out, "ops: exec to /etc/alert.sh: sent") {
		t.Errorf("it says %q", out)
	}
	if lines := c.told("node/test/info group= node=n2 by n2: "); len(lines) != 1 {
		t.Errorf("the alert was told %d times", len(lines))
	}
	if out := c.ends(1, "n2", "alerts", "test"); !strings.Contains(out, "broken: exec to /etc/no-such-program: NOT SENT") {
		t.Errorf("it says %q", out)
	}
	if out := c.ends(105, "n2", "alerts", "test", "nobody"); !strings.Contains(out, "broken") {
		t.Errorf("it says %q", out)
	}
}

// Prometheus reads from the address of the configuration what haven metrics
// prints.
func TestMetrics(t *testing.T) {
	t.Parallel()
	c := begin(t, twoNodes, options{more: `metrics = ":9694"`})
	c.formed()
	c.runsOn("n1", twoNodes.nodes...)
	c.ok("n1", "resource", "move", "web", "n2", "--wait")
	c.runsOn("n2", twoNodes.nodes...)
	for _, want := range []string{`haven_group_moves_total{group="web"} 1`, `haven_group_owner{group="web",node="n2"} 1`, `haven_group_here{group="web"} 1`,
		`haven_cluster_quorum 1`, `haven_node_in_contact{node="n1"} 1`, `haven_link_up{link="0",peer="n1"} 1`, `haven_operation_duration_seconds_count{action="start",agent="web",outcome="running"} 1`} {
		c.soon(want, func() error {
			if out := c.ok("n2", "metrics"); !slices.Contains(strings.Split(out, "\n"), want) {
				return fmt.Errorf("not in\n%s", out)
			}
			return nil
		})
	}
	text, err := c.Lab.Node("n2").Run(5*time.Second, "/bin/bash", "-c", `exec 3<>/dev/tcp/127.0.0.1/9694; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3`)
	if err != nil || !strings.HasPrefix(text, "HTTP/1.0 200 OK") || !strings.Contains(text, "\nhaven_cluster_quorum 1\n") {
		t.Errorf("%v: %.300q", err, text)
	}
}
