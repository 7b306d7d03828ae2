package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A new configuration adds a third node, which joins and votes. Then the first node is
// removed, and its group moves.
func TestVoterAddedAndRemoved(t *testing.T) {
	t.Parallel()
	c := begin(t, threeNodes, options{start: []string{}})
	with := func(nodes ...string) string {
		text := c.configuration(options{links: 1, groups: map[string]string{
			"web": fmt.Sprintf(`"%s 10.77.1.100/24 site"`, nodes[0]),
		}})
		for _, n := range c.others("") {
			named := false
			for _, name := range nodes {
				named = named || name == n
			}
			if !named {
				var kept []string
				for line := range strings.Lines(text) {
					if !strings.HasPrefix(line, n+" = ") {
						kept = append(kept, line)
					}
				}
				text = strings.Join(kept, "")
			}
		}
		return text
	}
	apply := func(asked, text string) {
		t.Helper()
		file := filepath.Join(c.dir, "new.toml")
		c.must(os.WriteFile(file, []byte(text), 0o644))
		c.ok(asked, "configure", "apply", "--force", file)
	}
	c.must(c.SetConfig(with("n1", "n2")))
	c.must(c.Start("n1", "n2"))
	c.formed("n1", "n2")
	c.runsOn("n1", "n1", "n2")
	watch := c.watch()

	// A new voter must be running before the configuration takes effect.
	c.must(c.SetConfig(with("n1", "n2", "n3"), "n3"))
	c.must(c.Start("n3"))
	apply("n2", with("n1", "n2", "n3"))
	c.formed()
	c.runsOn("n1", "n1", "n2", "n3")
	if n := c.count("", "web", "started"); n != 1 {
		t.Errorf("the service was started %d times", n)
	}
	// Two of three nodes have quorum.
	c.Daemon("n2").Kill()
	c.stays("web keeps running", func() error { return c.only("n1", vip, "web") })
	c.ok("n3", "resource", "ban", "web", "n2")
	c.must(c.Start("n2"))
	c.formed()
	c.ok("n3", "resource", "clear", "web")

	apply("n3", with("n2", "n3"))
	c.runsOn("n2", "n2", "n3")
	c.soon("n1 is no voter", func() error { return c.Online("n2", "n2", "n3") })
	c.Lab.Node("n1").PowerCut()
	c.stays("the loss of n1 changes nothing", func() error { return c.webIsOn("n2", "n2", "n3") })
	c.atMostBoth(watch, 0)
}
