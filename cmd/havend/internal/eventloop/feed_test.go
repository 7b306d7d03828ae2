package eventloop

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// A subscriber that hangs keeps a limited backlog. It ends up with the newest status, configuration and notices, and
// the log says what it has missed. The other subscribers miss nothing.
func TestBacklogIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		feed := newFeed(slog.New(slog.NewTextHandler(&log, nil)))
		release := make(chan struct{})
		var slow, fast []Update
		feed.Subscribe(t.Context(), "slow", func(update Update) {
			<-release
			slow = append(slow, update)
		})
		feed.Subscribe(t.Context(), "fast", func(update Update) { fast = append(fast, update) })

		const updates = maxBacklog + maxMerged + 7
		for i := range uint64(updates) {
			update := Update{Notices: []api.Notice{{Index: i}}, Snapshot: &Snapshot{Status: &api.Status{Index: i}}}
			if i == 100 {
				update.Config = &config.Cluster{Name: "changed"}
			}
			feed.publish(update)
			synctest.Wait()
		}
		close(release)
		synctest.Wait()

		if len(slow) != 1+maxBacklog || len(fast) != updates {
			t.Fatalf("the slow subscriber got %d updates, and the fast one %d", len(slow), len(fast))
		}
		last := slow[len(slow)-1]
		if last.Snapshot.Status.Index != updates-1 || last.Config == nil || last.Config.Name != "changed" {
			t.Errorf("the last update has the status %d and the configuration %v", last.Snapshot.Status.Index, last.Config)
		}
		if len(last.Notices) != maxMerged || last.Notices[maxMerged-1].Index != updates-1 {
			t.Errorf("the last update has %d notices, up to %d", len(last.Notices), last.Notices[len(last.Notices)-1].Index)
		}
		if !strings.Contains(log.String(), "part=slow statuses=5006 events=7\n") {
			t.Errorf("the log says: %s", &log)
		}
	})
}

func TestCatchUp(t *testing.T) {
	for delay, want := range map[time.Duration]time.Duration{
		0:                     0,
		30 * time.Millisecond: 60 * time.Millisecond,
		time.Minute:           catchUpTimeout,
	} {
		synctest.Test(t, func(t *testing.T) {
			feed := newFeed(slog.New(slog.DiscardHandler))
			feed.Subscribe(t.Context(), "slow", func(Update) {
				select {
				case <-time.After(delay):
				case <-t.Context().Done():
				}
			})
			feed.Note(api.Notice{})
			feed.Note(api.Notice{})
			began := time.Now()
			feed.CatchUp()
			if got := time.Since(began); got != want {
				t.Errorf("with %v for each update, CatchUp took %v, want %v", delay, got, want)
			}
			feed.CatchUp()
			if got := time.Since(began); got != want {
				t.Errorf("with %v for each update, a second CatchUp took %v", delay, got-want)
			}
		})
	}
}
