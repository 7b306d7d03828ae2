package drill

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
)

// With a short stay, the group is back before the service has answered for long enough to count as
// recovered. No further status arrives then.
func TestFailbackDuringRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		runningOn := func(node string) api.GroupStatus {
			return api.GroupStatus{Name: "web", State: api.GroupRunning, Owner: node}
		}
		statuses := make(chan api.Status, 3)
		statuses <- api.Status{Groups: []api.GroupStatus{runningOn("n2")}}
		statuses <- api.Status{Groups: []api.GroupStatus{runningOn("")}} // released, and not yet stopping
		statuses <- api.Status{Groups: []api.GroupStatus{runningOn("n1")}}
		healthy := &prober{maxInFlight: 1, probe: func(context.Context) error { return nil }}
		go healthy.run(ctx)

		r := run{drill: &drill{group: runningOn("n1"), prober: healthy}, statuses: statuses, onStage: func(Stage) {}}
		if err := r.awaitRecovery(ctx); err != nil {
			t.Fatal(err)
		}
		if err := r.awaitFailback(ctx); err != nil {
			t.Fatal(err)
		}
	})
}
