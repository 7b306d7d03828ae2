package health

import (
	"testing"

	"haven/cluster/api"
	"haven/problem"
)

func TestAcknowledgementCoversOnlyItsFaults(t *testing.T) {
	for _, test := range []struct {
		code            problem.Code
		headline, cause string
		covered         bool
	}{
		{resourceDegraded, "degraded", "91% full\nslow", true},
		{resourceDegraded, "degraded", "slow", true},
		{resourceDegraded, "degraded", "90% full\nslow\nread-only", false},
		{resourceDegraded, "not monitored", "slow", false},
		{resourceFailed, "failed again", "slow", true},
		{resourceFailed, "failed again", "no such user", false},
		{nodeOffline, "offline", "as another node sees it", true},
	} {
		for _, until := range []int64{0, 1000} {
			p := problem.Problem{Code: test.code, Level: problem.Warn, Headline: "degraded", Cause: "90% full\nslow"}
			a := api.Acknowledgement{Key: p.Key(), Until: until}
			a.Include(p)
			p.Headline = test.headline
			p.Cause = test.cause
			verdict := Verdict{}.With(api.Status{Acknowledgements: []api.Acknowledgement{a}}, []problem.Problem{p})
			if covered := verdict.Level == problem.OK; covered != test.covered {
				t.Errorf("%+v, until %d: covered is %t", test, until, covered)
			}
		}
	}
}
