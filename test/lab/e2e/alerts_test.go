package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/control"
)

// alertScript appends each alert, from any node, as a line to the file "alerts".
const alertScript = `#!/bin/sh
echo "$HAVEN_KIND/$HAVEN_EVENT/$HAVEN_LEVEL group=$HAVEN_GROUP node=$HAVEN_NODE by $HAVEN_SENDER: $HAVEN_TEXT" >>%s/alerts
`

const alertConfig = `
[alerts.ops]
exec = "/etc/alert.sh"
level = "info"
`

// alerts returns the alerts sent so far that have the given prefix.
func (c *cluster) alerts(begin string) (lines []string) {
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

// once waits for an alert with each prefix, then checks that none is repeated.
func (c *cluster) once(begins ...string) {
	c.Helper()
	for _, begin := range begins {
		c.soon("alert "+begin, func() error {
			if len(c.alerts(begin)) == 0 {
				return fmt.Errorf("not sent")
			}
			return nil
		})
	}
	c.stays("each alert came once", func() error {
		for _, begin := range begins {
			if lines := c.alerts(begin); len(lines) != 1 {
				return fmt.Errorf("reported %d times:\n%s", len(lines), strings.Join(lines, "\n"))
			}
		}
		return nil
	})
}

// Only one node sends the alert for an event, however many nodes see the event.
func TestEachEventIsReportedOnce(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{rest: alertConfig})
		c.formed()
		c.runsOn("n1", shape.all()...)
		c.once("group/starts/info group=web node=n1 by ")

		c.ok("n1", "resource", "move", "web", "n2")
		c.once("order/order/info group=web", "group/moved/info group=web node=n2 by ")

		c.Lab.Node("n2").PowerCut()
		c.runsOn("n1", c.others("n2")...)
		c.once("node/lost/error group= node=n2 by ", "group/moved/info group=web node=n1 by ")

		c.boot("n2")
		c.formed()
		c.once("node/back/info group= node=n2 by ")
		if back := c.alerts("node/back/")[0]; !strings.Contains(back, ": RESOLVED: ") {
			t.Errorf("the recovery is not labelled: %s", back)
		}
		if again := c.alerts("group/moved/"); len(again) != 2 {
			t.Errorf("moves:\n%s", strings.Join(again, "\n"))
		}
	})
}

// The coordinator sends the alerts for log entries. Its own loss is reported too.
func TestLossOfTheCoordinatorIsReported(t *testing.T) {
	inEveryShape(t, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{rest: alertConfig})
		c.formed()
		c.runsOn("n1", shape.all()...)
		c.Lab.Node("n1").PowerCut()
		c.runsOn("n2", c.others("n1")...)
		c.once("group/moved/info group=web node=n2 by ")
		if lines := c.alerts("node/lost/error group= node=n1 "); len(lines) != 1 {
			t.Errorf("the loss was reported %d times: %q", len(lines), lines)
		}
	})
}

// Fencing is a step in the incident of a lost node.
func TestFencingIsReported(t *testing.T) {
	inShapes(t, []topology{andWitness, threeNodes}, func(t *testing.T, shape topology) {
		c := begin(t, shape, options{
			rest: alertConfig, fencing: true,
			groups: map[string]string{"web": `{ line = "n1 10.77.1.100/24 site", requires = "fencing" }`},
		})
		c.formed()
		c.runsOn("n1", shape.all()...)
		c.Lab.Node("n1").PowerCut()
		c.once("fencing/fenced/info group= node=n1 by ", "group/moved/info group=web node=n2 by ")
		c.once("fencing/decided/info group=", "node/lost/error group= node=n1 by ")
	})
}

// A resource failure causes one alert, which names the group and the node.
func TestAFailureIsReportedOnce(t *testing.T) {
	t.Parallel()
	c := begin(t, threeNodes, options{rest: alertConfig})
	c.formed()
	c.runsOn("n1", threeNodes.nodes...)
	pid := c.pid("n1", "web")
	c.must(second(c.Lab.Node("n1").Run(5*time.Second, "/bin/sh", "-c", "kill -9 "+pid)))
	c.once("group/failed/info group=web node=n1 by ", "group/problem/warn group=web ")
	c.ok("n1", "resource", "cleanup", "web")
	c.once("group/resolved/info group=web ")
	c.runsOn("n1", threeNodes.nodes...)
}

func TestAlertsAreTested(t *testing.T) {
	t.Parallel()
	c := begin(t, twoNodes, options{rest: alertConfig + "[alerts.broken]\nexec = \"/etc/no-such-program\"\n"})
	c.formed()
	tested := func(out, alert, program string, sent bool) {
		t.Helper()
		var all []control.AlertTested
		c.decode(out, &all)
		if !slices.ContainsFunc(all, func(x control.AlertTested) bool {
			return x.Alert == alert && x.Via == "exec" && x.To == program && (x.Error == "") == sent
		}) {
			t.Errorf("%s: want sent = %v, got %s", alert, sent, out)
		}
	}
	tested(c.ok("n2", "--json", "alerts", "test", "ops"), "ops", "/etc/alert.sh", true)
	if lines := c.alerts("node/test/info group= node=n2 by n2: "); len(lines) != 1 {
		t.Errorf("the alert was reported %d times", len(lines))
	}
	tested(c.ends(1, "n2", "--json", "alerts", "test"), "broken", "/etc/no-such-program", false)
	if out := c.ends(105, "n2", "alerts", "test", "nobody"); !strings.Contains(out, "broken") {
		t.Errorf("unexpected output %q", out)
	}
}

// The metrics are available from `haven metrics`, and over HTTP at the configured address.
func TestMetrics(t *testing.T) {
	t.Parallel()
	c := begin(t, twoNodes, options{more: `metrics = ":9694"`})
	c.formed()
	c.runsOn("n1", twoNodes.nodes...)
	c.ok("n1", "resource", "move", "web", "n2")
	c.runsOn("n2", twoNodes.nodes...)
	for _, want := range []string{`haven_group_moves_total{group="web"} 1`, `haven_group_owner{group="web",node="n2"} 1`, `haven_group_here{group="web"} 1`,
		`haven_cluster_quorum 1`, `haven_node_reachable{node="n1"} 1`, `haven_link_up{link="0",peer="n1"} 1`,
		`haven_operation_duration_seconds_count{action="start",agent="web",outcome="running"} 1`} {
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
