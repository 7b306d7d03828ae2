package health_test

import (
	"strings"
	"testing"

	"haven/cluster/placement"
	"haven/control/health"
)

func TestNobodyIsAskedToBringBackANodeThatIsPresent(t *testing.T) {
	x := newTrio(withoutPrimary, func(x *trio) {
		x.against("n1", placement.ReasonOlder)
		x.g.Database = nil
	})
	for _, p := range health.Assess(x.Status, nil).Problems {
		if p.Group == "db" && strings.HasPrefix(p.Fix, "each replica may have writes that another lacks") {
			return
		}
	}
	t.Errorf("no fix asks the administrator to choose a replica: %+v", health.Assess(x.Status, nil).Problems)
}
