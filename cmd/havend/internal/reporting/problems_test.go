package reporting

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/problem"
	"haven/resources/censor"
)

func TestCollectorReportsChangesOfAllSources(t *testing.T) {
	var events []protocol.Observed
	c := &Problems{node: "n1", censor: new(censor.Censor), deliver: func(ev protocol.Event) {
		events = append(events, ev.(protocol.Observed))
	}}
	file := problem.Problem{Code: api.ProblemFileDiffers, Level: problem.Warn, Fix: "one\ntwo", Output: "password=CANARY"}
	c.Set("disk")
	c.Set("file", file)
	c.Set("file", file)
	c.Set("disk", problem.Problem{Code: api.ProblemDiskLow, Level: problem.Warn})
	c.Set("disk")
	if len(events) != 3 || len(events[1].Problems) != 2 || len(c.List()) != 1 {
		t.Fatalf("got the events %+v", events)
	}
	if got := c.List()[0]; got.Node != "n1" || got.Fix != file.Fix || strings.Contains(string(got.Output), "CANARY") {
		t.Errorf("got %#v", got)
	}
}
