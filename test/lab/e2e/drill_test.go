package e2e

import (
	"strings"
	"testing"
	"time"

	"haven/test/lab"
)

// Drills with a graceful move and a power cut. The group is back on n1
// after each, even if the drill command is killed halfway.
func TestDrill(t *testing.T) {
	t.Parallel()
	c := begin(t, threeNodes, withFencing(threeNodes))
	c.formed()
	c.runsOn("n1", "n1", "n2", "n3")
	args := func(more ...string) []string {
		return append([]string{"--socket", "/run/haven/haven.sock", "drill", "web", "--force", "--stay", "5s"}, more...)
	}
	drill := func(from, noticed string, more ...string) {
		t.Helper()
		c.soon("the dry run passes", func() error {
			_, err := c.Lab.Node(from).Run(time.Minute, c.Programs.Haven, args(append(more, "--dry-run")...)...)
			return err
		})
		out, err := c.Lab.Node(from).Run(2*time.Minute, c.Programs.Haven, args(more...)...)
		t.Log(out)
		if err != nil || !strings.Contains(out, noticed) {
			t.Errorf("the drill ended with %v:\n%s", err, out)
		}
		c.runsOn("n1", "n1", "n2", "n3")
	}
	// n3 reaches the address like an outside client. It may miss an outage shorter than
	// 0.1 s.
	drill("n3", "failback: ")

	killed, err := c.Lab.Node("n3").Start(lab.Command{Name: "drill", Path: c.Programs.Haven, Args: args()})
	c.must(err)
	c.runsOn("n2", "n1", "n2", "n3")
	killed.Kill()
	c.runsOn("n1", "n1", "n2", "n3")

	watch := c.watch()
	drill("n3", " downtime (", "--how", "power")
	c.fencedOnce("n1", "") // n2 already ran web in the earlier drills
	c.atMostBoth(watch, 0)
}
