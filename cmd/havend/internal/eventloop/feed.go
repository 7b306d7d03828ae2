package eventloop

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// Update is what has happened since the previous update. All subscribers share its content, and must not modify it.
type Update struct {
	Notices  []api.Notice    // oldest first; they precede the status
	Snapshot *Snapshot       // nil if the status is unchanged
	Config   *config.Cluster // the active configuration; nil if it is unchanged
	Lateness []time.Duration // how late the loop was at each step that the core had asked for
}

// Snapshot is a status, and what belongs to its moment.
type Snapshot struct {
	Status   *api.Status
	History  []api.Notice // the decisions that the cluster state retains, oldest first
	Time     time.Time
	Deadtime time.Duration // the value in use, which differs from the configured one during a change
}

const (
	// maxBacklog is the number of updates that wait for a subscriber. Later ones are merged into the last, so a
	// subscriber that hangs does not fill the memory with statuses.
	maxBacklog = 32
	// maxMerged limits the notices and the samples of lateness in a merged update. The newest ones are kept.
	maxMerged = 5000
	// catchUpTimeout is how long CatchUp waits.
	catchUpTimeout = 200 * time.Millisecond
)

// Feed passes updates to subscribers. Each has its own goroutine and its own backlog, so one that blocks delays neither
// the loop nor another subscriber. A Feed is safe for concurrent use.
type Feed struct {
	log *slog.Logger

	mu          sync.Mutex // never held while a subscriber runs
	subscribers []*subscriber
	progress    chan struct{} // closed when a subscriber has handled an update; nil while nobody waits for that
}

// subscriber is the state of one subscription. Feed.mu guards the fields after wake.
type subscriber struct {
	wake chan struct{}

	backlog []Update
	queued  uint64 // counts the updates that were added to the backlog
	handled uint64
	missed  missed // in merges that are not logged yet
	hung    bool   // it has let a CatchUp time out, and has handled nothing since
}

// missed counts what a subscriber has lost because its backlog was full.
type missed struct{ statuses, notices int }

func newFeed(log *slog.Logger) *Feed { return &Feed{log: log} }

// Subscribe has handle called with each later update, in order, until ctx ends. name identifies the subscriber in the
// log. A subscriber that falls far behind skips statuses, and at last loses the oldest notices.
func (f *Feed) Subscribe(ctx context.Context, name string, handle func(Update)) {
	s := &subscriber{wake: make(chan struct{}, 1)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.subscribers = append(f.subscribers, s)

	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-s.wake:
				f.handleBacklog(s, name, handle)
			}
		}
	}()
}

// handleBacklog passes the waiting updates to a subscriber.
func (f *Feed) handleBacklog(s *subscriber, name string, handle func(Update)) {
	f.mu.Lock()
	backlog, lost := s.backlog, s.missed
	s.backlog, s.missed = nil, missed{}
	f.mu.Unlock()

	if lost != (missed{}) {
		f.log.Warn("a part of havend that only reports was too slow, and has missed some changes; no failover was delayed",
			"part", name, "statuses", lost.statuses, "events", lost.notices)
	}
	for _, update := range backlog {
		handle(update)
		f.markHandled(s)
	}
}

func (f *Feed) markHandled(s *subscriber) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.handled++
	s.hung = false
	if f.progress != nil {
		close(f.progress)
		f.progress = nil
	}
}

// Note publishes a notice that does not come from the core. It never blocks.
func (f *Feed) Note(n api.Notice) { f.publish(Update{Notices: []api.Notice{n}}) }

// publish queues an update for each subscriber.
func (f *Feed) publish(update Update) {
	// The subscribers share these slices, so a merge must not append to them in place.
	update.Notices = slices.Clip(update.Notices)
	update.Lateness = slices.Clip(update.Lateness)

	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.subscribers {
		s.add(update)
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
}

// add appends an update to the backlog, or merges it into the last one if the backlog is full.
func (s *subscriber) add(update Update) {
	if len(s.backlog) < maxBacklog {
		s.backlog = append(s.backlog, update)
		s.queued++
		return
	}
	last := &s.backlog[len(s.backlog)-1]
	if last.Snapshot != nil && update.Snapshot != nil {
		s.missed.statuses++
	}
	s.missed.notices += max(len(last.Notices)+len(update.Notices)-maxMerged, 0)
	last.Notices = keepNewest(append(last.Notices, update.Notices...))
	last.Lateness = keepNewest(append(last.Lateness, update.Lateness...))
	last.Snapshot = cmp.Or(update.Snapshot, last.Snapshot)
	last.Config = cmp.Or(update.Config, last.Config)
}

func keepNewest[T any](items []T) []T { return items[max(len(items)-maxMerged, 0):] }

// CatchUp waits until the subscribers have handled all that was published before the call. So a client that has seen a
// reply or a status finds the history, the alerts and the ports up to date. It waits at most 200 ms, and only once for a
// subscriber that hangs, because DRBD's handlers are clients too.
func (f *Feed) CatchUp() { f.Flush(catchUpTimeout) }

// Flush is CatchUp with another timeout.
func (f *Feed) Flush(timeout time.Duration) {
	targets := f.queuedCounts()
	timedOut := time.After(timeout)
	for {
		progress := f.awaitedProgress(targets)
		if progress == nil {
			return
		}
		select {
		case <-progress:
		case <-timedOut:
			f.markHung(targets)
			return
		}
	}
}

// markHung marks the subscribers that have not handled their number of updates in targets.
func (f *Feed) markHung(targets []uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, target := range targets {
		if s := f.subscribers[i]; s.handled < target {
			s.hung = true
		}
	}
}

// queuedCounts returns the number of updates that have been queued for each subscriber.
func (f *Feed) queuedCounts() (counts []uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.subscribers {
		counts = append(counts, s.queued)
	}
	return counts
}

// awaitedProgress returns nil if each subscriber has handled its number of updates in targets, or hangs. Otherwise it
// returns a channel that is closed when it is worth asking again.
func (f *Feed) awaitedProgress(targets []uint64) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, target := range targets {
		if s := f.subscribers[i]; s.handled >= target || s.hung {
			continue
		}
		if f.progress == nil {
			f.progress = make(chan struct{})
		}
		return f.progress
	}
	return nil
}
