package health_test

import (
	"testing"

	"haven/cluster/api"
	"haven/control/health"
)

func TestFailoverNamesItsEvidence(t *testing.T) {
	const hour = 3_600_000
	const now = 100 * hour
	for want, evidence := range map[string]api.Evidence{
		"no known obstacle":                    {},
		"no known obstacle; not rehearsed: fs": {NotRehearsed: "fs"},
		"ran there 2d ago":                     {Kind: api.EvidenceRan, Timestamp: now - 50*hour},
		"ran there just now":                   {Kind: api.EvidenceRan, Timestamp: now + hour},
		"rehearsed 3h ago, started in 400ms":   {Kind: api.EvidenceRehearsed, Timestamp: now - 3*hour, Took: 400},
		"a rehearsal failed 30m ago":           {Kind: api.EvidenceFailed, Timestamp: now - hour/2},
	} {
		got := health.Failover(api.GroupStatus{Takeover: "n2", Evidence: evidence}, now)
		if len(got) != 1 || got[0] != "n2 can take over ("+want+")" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
