package health

import (
	"testing"

	"haven/cluster/api"
	"haven/problem"
)

func TestLag(t *testing.T) {
	for _, x := range []struct {
		lag  api.Lag
		want problem.Level
	}{
		{api.Lag{}, problem.OK},
		{api.Lag{Behind: []string{"n2"}}, problem.Warn},
		{api.Lag{Stalled: true}, problem.Crit},
		{api.Lag{Stalled: true, Behind: []string{"n2"}}, problem.Crit},
	} {
		v := Assess(api.Status{Quorum: true, Coordinator: "n1", Lag: x.lag}, nil)
		if v.Level != x.want {
			t.Errorf("%+v: %v, want %v", x.lag, v.Level, x.want)
		}
		for _, p := range v.Problems {
			if p.Fix == "" {
				t.Errorf("no remedy for: %s", p.OneLine())
			}
		}
	}
}
