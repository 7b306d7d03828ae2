package main

import (
	"encoding/json"
	"testing"

	"haven/cmd/haven/internal/clitest"
	"haven/control/health"
)

func TestLink(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.LinksFunc = func() []health.Link {
		l := clitest.Links()
		l[1].Up, l[1].RTT, l[1].LastHeard, l[1].Lost = false, 0, clitest.Now3am-12*clitest.Minute, 722
		l[2].MTU = 9000
		l[3].Sent, l[3].LastHeard, l[3].PathMTU = 0, 0, 0
		l[1].DownReason = "unreachable"
		return l
	}
	clitest.Golden(t, "link", x.Show(t, "link"))
	var l []health.Link
	if text, code := x.Haven(t, "link", "--json"); code != 0 || json.Unmarshal([]byte(text), &l) != nil || len(l) != 4 || l[1].Up {
		t.Errorf("--json: %d %s", code, text)
	}
	x.Daemon.LinksFunc = nil
	if text, _ := x.Haven(t, "link"); text != "no links: this is the only node\n" {
		t.Errorf("without links: %q", text)
	}
}
