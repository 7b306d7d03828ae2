package resources

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"haven/agents"
	"haven/config"
)

// announceDelays are the pauses before the announcements of an address: at once, after 0.1, 1, 2, 4, 8, 16, 32 and 64 s,
// and then every minute. Copies that are sent together tend to be lost together. A router that has missed the
// announcements for some time thus gets one before that time has passed again.
var announceDelays = [...]time.Duration{
	0, 100 * time.Millisecond, 900 * time.Millisecond,
	time.Second, 2 * time.Second, 4 * time.Second, 8 * time.Second, 16 * time.Second, 32 * time.Second, time.Minute,
}

const lastAnnounceStep = len(announceDelays) - 1

// Repetitions go out for at most announceBatch addresses in announceInterval, which is 1,000 a second: every
// machine of the network has to read them. A first announcement does not wait, because clients wait for it.
const (
	announceBatch    = 50
	announceInterval = 50 * time.Millisecond
)

// announcer announces this node's virtual IPs by gratuitous ARP or unsolicited neighbour advertisements.
// Its methods are safe for concurrent use, and only wait blocks.
type announcer struct {
	log  *slog.Logger
	wake chan struct{}

	sending sync.Mutex // held from the choice of a batch until the batch is sent

	mu        sync.Mutex
	addresses map[string]*announcement
	groups    map[string]bool // whose announcements are to be restarted
	// queues has a queue for each of announceDelays, so each is in order of time. Entries that are no
	// longer in addresses are skipped.
	queues         [len(announceDelays)][]*announcement
	throttledUntil time.Time // when the next repetitions may go out
}

// announcement is the next announcement of an address.
type announcement struct {
	key, group string
	resource   config.Resource
	agent      agents.Expiring
	due        time.Time
}

func newAnnouncer(log *slog.Logger) *announcer {
	return &announcer{log: log, wake: make(chan struct{}, 1), addresses: map[string]*announcement{}, groups: map[string]bool{}}
}

// add begins to announce an address. If started is true, the start has sent the first announcement.
func (an *announcer) add(key, group string, r config.Resource, agent agents.Expiring, started bool) {
	an.mu.Lock()
	defer an.mu.Unlock()
	x := announcement{key: key, group: group, resource: r, agent: agent}
	switch known := an.addresses[key]; {
	case started:
		an.schedule(x, 1)
	case known == nil:
		// Do not announce an adopted address at once: this node may not be its owner. The core decides that.
		an.schedule(x, lastAnnounceStep)
	default:
		known.resource = r
	}
}

// setGroup records the group that an address now belongs to.
func (an *announcer) setGroup(key, group string) {
	an.mu.Lock()
	defer an.mu.Unlock()
	if x := an.addresses[key]; x != nil {
		x.group = group
	}
}

// restart announces an address as if it were new.
func (an *announcer) restart(key string) {
	an.mu.Lock()
	defer an.mu.Unlock()
	if x := an.addresses[key]; x != nil {
		an.schedule(*x, 0)
	}
}

// restartGroup announces a group's addresses as if they were new.
func (an *announcer) restartGroup(group string) {
	an.mu.Lock()
	defer an.mu.Unlock()
	an.groups[group] = true
	wakeUp(an.wake)
}

// forget ends the announcements of an address. An announcement may still be in flight: see wait.
func (an *announcer) forget(key string) {
	an.mu.Lock()
	defer an.mu.Unlock()
	delete(an.addresses, key)
}

// wait returns when no forgotten address can be announced any more. A late announcement would draw
// the clients away from the next owner.
func (an *announcer) wait() {
	an.sending.Lock()
	defer an.sending.Unlock()
}

// schedule replaces the schedule of an address.
func (an *announcer) schedule(x announcement, step int) {
	an.addresses[x.key] = &x
	an.enqueue(&x, step)
	if len(an.queues[step]) == 1 {
		wakeUp(an.wake)
	}
}

func (an *announcer) enqueue(x *announcement, step int) {
	x.due = time.Now().Add(announceDelays[step])
	an.queues[step] = append(an.queues[step], x)
}

func (an *announcer) dequeue(step int) {
	an.queues[step][0] = nil // let the garbage collector free the entry
	an.queues[step] = an.queues[step][1:]
}

// run announces until the context ends.
func (an *announcer) run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-an.wake:
		case <-timer.C:
		}

		an.sending.Lock()
		batch, next := an.takeDue()
		for agent, list := range batch {
			if err := agent.Announce(ctx, list...); err != nil {
				an.log.Warn("cannot announce a virtual IP; neighbours may keep sending to its previous owner", "error", err)
			}
		}
		an.sending.Unlock()

		timer.Stop()
		if !next.IsZero() {
			timer.Reset(time.Until(next))
		}
	}
}

// takeDue returns the addresses to announce now, and the time of the next batch; zero if there is none.
func (an *announcer) takeDue() (batch map[agents.Expiring][]config.Resource, next time.Time) {
	an.mu.Lock()
	defer an.mu.Unlock()
	if len(an.groups) > 0 {
		for _, x := range an.addresses {
			if an.groups[x.group] {
				an.schedule(*x, 0)
			}
		}
		clear(an.groups)
	}

	batch = map[agents.Expiring][]config.Resource{}
	now := time.Now()
	room := announceBatch
	mayRepeat := !now.Before(an.throttledUntil)
	for step := range an.queues {
		throttled := step > 0 && !mayRepeat
		for len(an.queues[step]) > 0 {
			x := an.queues[step][0]
			if an.addresses[x.key] != x {
				an.dequeue(step)
				continue
			}
			if room == 0 || x.due.After(now) || throttled {
				break
			}

			an.dequeue(step)
			room--
			if step > 0 {
				an.throttledUntil = now.Add(announceInterval)
			}
			batch[x.agent] = append(batch[x.agent], x.resource)
			an.enqueue(x, min(step+1, lastAnnounceStep))
		}
	}
	return batch, an.nextDue()
}

func (an *announcer) nextDue() (next time.Time) {
	for step, q := range an.queues {
		if len(q) == 0 {
			continue
		}
		due := q[0].due
		if step > 0 && due.Before(an.throttledUntil) {
			due = an.throttledUntil
		}
		if next.IsZero() || due.Before(next) {
			next = due
		}
	}
	return next
}
