package alerts

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/config"
)

// A failed check on this node is reported immediately. Until it has passed for a minute,
// it is reported again only if the situation gets worse.
func TestChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newRecordingAlerter(t, config.Alert{Name: "ops", Level: config.AlertWarn, Repeat: time.Hour},
			config.Alert{Name: "pager", Level: config.AlertError})
		s := NewNotices("n2", func(string, string, string) {})
		n2, other := "online", "ready"
		state := func(of1, of2 string, lasts time.Duration) {
			st := status("n1")
			st.Nodes[1].State = api.NodeState(n2)
			st.Groups = []api.GroupStatus{{Name: "web", Owner: "n2", Wanted: true, Needs: []config.Need{{Check: "haproxy"}},
				Why: []api.Reason{{Node: "n2", Code: "owner"}, {Node: "n1", Code: placement.ReasonCode(other)}}}}
			for node, state := range map[string]string{"n1": of1, "n2": of2} {
				st.Checks = append(st.Checks, api.CheckStatus{Name: "haproxy", Node: node, State: api.CheckState(state), Reason: "refused"})
			}
			for _, e := range s.FromStatus(st) {
				if stuck := e.Level == config.AlertError; !e.Resolved && (e.Cause != "refused" || stuck != (e.Impact != "")) {
					t.Errorf("wrong cause or impact: %+v", e)
				}
				x.Send(e)
			}
			time.Sleep(lasts)
		}
		wantAlerts := func(ops, pager []string) {
			t.Helper()
			synctest.Wait()
			if a, b := x.texts("ops"), x.texts("pager"); !slices.Equal(a, ops) || !slices.Equal(b, pager) {
				t.Errorf("reported %q and %q, want %q and %q", a, b, ops, pager)
			}
		}
		const (
			fails = "check haproxy is failing on n2"
			stuck = fails // but as an error, so the pager gets it too
			back  = "check haproxy is passing again on n2"
		)

		state("failed", "unknown", time.Minute) // failed on n1, still unknown on this node
		state("ok", "ok", time.Hour)
		wantAlerts(nil, nil)
		state("ok", "failed", 0)
		wantAlerts([]string{fails}, nil)
		for range 5 { // it flaps
			state("ok", "ok", recoveryDebounce-time.Second)
			state("ok", "failed", time.Second)
			state("ok", "unknown", time.Second)
		}
		wantAlerts([]string{fails}, nil)
		state("ok", "ok", recoveryDebounce)
		wantAlerts([]string{fails, back}, nil)
		state("ok", "ok", 2*time.Hour) // no reminder after recovery

		state("ok", "failed", time.Second)
		state("ok", "ok", time.Second)
		other = "needs"
		state("failed", "failed", time.Second)
		wantAlerts([]string{fails, back, fails, stuck}, []string{stuck})
		other = "ready"
		state("ok", "failed", time.Second)
		state("ok", "ok", recoveryDebounce)
		wantAlerts([]string{fails, back, fails, stuck, back}, []string{stuck, back})

		n2 = "standby"
		state("ok", "failed", 2*recoveryDebounce)
		state("ok", "ok", 2*recoveryDebounce)
		wantAlerts([]string{fails, back, fails, stuck, back}, []string{stuck, back})
		x.Close(t.Context())
	})
}
