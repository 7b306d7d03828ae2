package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
	"haven/test/chaos/campaign"
)

// writers are the hosts of the workload. A storage may have further hosts without Haven.
var writers = []string{"c3", "c4"}

var mountOptions = map[string]string{"c3": "vers=3", "c4": "vers=4.2"}

// startStatd starts what NFS 3 needs for locks. On a real client systemd does that.
const startStatd = `mkdir -p /run/rpcbind && rpcbind || exit
rpc.statd --foreground --no-syslog >/var/log/statd.log 2>&1 &
until rpcinfo -u localhost status >/dev/null 2>&1; do sleep 0.2; done`

// lockInterval is the pause between two steps of a client on a lock.
const lockInterval = 250 * time.Millisecond

// idleHost also has the idle clients.
const idleHost = "c4"

// idleTime is the longest pause of an idle client. So a fault may hit it at any time after its last open.
const idleTime = 40 * time.Second

// workload is what the clients do during the faults. An error of theirs fails the site.
type workload struct {
	*site
	held   []*lock              // each client holds one of them through the faults
	busy   *lock                // changes hands all the time, so that faults hit requests too
	writes map[string]*progress // under a lock, by client
	passes map[string]*progress // of fio, by client

	visits progress // of the idle clients

	stopping atomic.Bool
	workers  atomic.Int32
}

func startWorkload(ctx context.Context, s *site) (*workload, error) {
	w := &workload{
		site:   s,
		busy:   &lock{name: "lock-busy", busy: true},
		writes: map[string]*progress{},
		passes: map[string]*progress{},
	}
	for i, host := range writers {
		w.held = append(w.held, &lock{name: fmt.Sprint("lock-", i+1), previous: host})
		w.writes[host] = &progress{name: "writes under a lock on " + host}
		w.passes[host] = &progress{name: "fio on " + host}
	}
	if err := s.run(ctx, "c3", startStatd); err != nil {
		return nil, err
	}
	return w, onEach(writers, func(host string) error {
		c, err := s.openClient(ctx, host, mountOptions[host])
		if err != nil {
			return err
		}
		w.start(func() error { return w.runFio(ctx, host) })
		for _, l := range w.locks() {
			w.start(func() error { return w.compete(ctx, c, l) })
		}
		if host != idleHost {
			return nil
		}
		idle, err := s.openIdleClients(ctx, c)
		for _, c := range idle {
			w.start(func() error { return w.visitRarely(ctx, c) })
		}
		return err
	})
}

func (w *workload) locks() []*lock { return append([]*lock{w.busy}, w.held...) }

func (w *workload) start(work func() error) {
	w.workers.Add(1)
	go func() {
		defer w.workers.Add(-1)
		if err := work(); err != nil {
			w.fail(err)
		}
	}()
}

func fioPrefix(host string) string { return mountPoint + "/fio-" + host }

func (w *workload) runFio(ctx context.Context, host string) error {
	for pass := 0; !w.stopping.Load(); pass++ {
		begin := time.Now()
		// A pass may span several faults, so its timeout is in handOver.
		out, code, err := w.hosts[host].Run(ctx, coarseTimers+fioPass(fioPrefix(host), pass))
		if err != nil {
			return err
		}
		if code != 0 {
			return fmt.Errorf("pass %d of fio on %s: exit code %d\n%s", pass, host, code, out)
		}
		w.passes[host].record(begin)
		w.log.Printf("fio on %s has verified pass %d", host, pass)
	}
	return nil
}

func (w *workload) compete(ctx context.Context, c *client, l *lock) error {
	f, err := c.open(l.name, unix.O_RDWR|unix.O_DIRECT)
	if err != nil {
		return err
	}
	for !w.stopping.Load() {
		if err := l.step(c.name, f, w.writes[c.name]); err != nil {
			return err
		}
		if err := process.Pause(ctx, lockInterval); err != nil {
			return err
		}
	}
	return nil // the file stays open: closing it would release the lock to a rival that has not stopped yet
}

func (w *workload) visitRarely(ctx context.Context, c *idleClient) error {
	for !w.stopping.Load() {
		begin := time.Now()
		if err := c.visit(); err != nil {
			return err
		}
		w.visits.record(begin)
		for next := time.Now().Add(rand.N(idleTime)); time.Now().Before(next) && !w.stopping.Load(); {
			if err := process.Pause(ctx, time.Second); err != nil {
				return err
			}
		}
	}
	return c.verify()
}

// awaitWrites waits for a new write of each client.
func (w *workload) awaitWrites(ctx context.Context) error {
	return w.awaitWritesSince(ctx, time.Now())
}

// awaitWritesSince waits until each client has completed a write that it began after a time.
func (w *workload) awaitWritesSince(ctx context.Context, since time.Time) error {
	return onEach(writers, func(host string) error {
		return w.await(ctx, func() error { return w.writes[host].checkSince(since) })
	})
}

// awaitReclaim waits until the owner's kernel has the locks that the clients hold. A rival would show a lost lock only
// after the grace period.
func (w *workload) awaitReclaim(ctx context.Context) error {
	for _, l := range w.held {
		isLocked := fmt.Sprintf(`grep -q "POSIX .* WRITE .*:$(stat -c %%i %s/%s) " /proc/locks`, export, l.name)
		if err := w.awaitScript(ctx, w.owner, isLocked); err != nil {
			return fmt.Errorf("%s has not reclaimed %s: %w", l.state().holder, l.name, err)
		}
	}
	return nil
}

// handOver waits out the grace period, and shows that the audit is not vacuous: the server refuses each rival, grants
// it the lock once that is released, and fio completes a pass.
func (w *workload) handOver(ctx context.Context) error {
	passes := map[string]int{}
	for host, p := range w.passes {
		passes[host] = p.count()
	}

	refusals := func(s lockState) int { return s.refusals }
	for _, l := range w.held {
		if err := w.awaitCount(ctx, l, "refused", refusals, l.state().refusals+1); err != nil {
			return err
		}
	}
	grants := func(s lockState) int { return s.grants }
	for _, l := range w.locks() {
		before := l.state()
		l.handOver()
		if err := w.awaitCount(ctx, l, "granted", grants, before.grants+1); err != nil {
			return err
		}
	}

	return w.await(ctx, func() error {
		for _, host := range writers {
			if w.passes[host].count() == passes[host] {
				return fmt.Errorf("fio on %s has not completed its pass", host)
			}
		}
		return nil
	})
}

// awaitCount waits until the server has given that many answers of one kind about a lock.
func (w *workload) awaitCount(ctx context.Context, l *lock, answer string, count func(lockState) int, want int) error {
	return w.await(ctx, func() error {
		if count(l.state()) < want {
			return fmt.Errorf("the rival for %s has not been %s", l.name, answer)
		}
		return nil
	})
}

// finish stops the workload, and verifies fio's files from the disk, through new mounts.
func (w *workload) finish(ctx context.Context) error {
	w.stopping.Store(true)
	err := w.await(ctx, func() error {
		if w.workers.Load() > 0 {
			return errors.New("the clients have not finished")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := w.run(ctx, w.owner, "sync && echo 1 >/proc/sys/vm/drop_caches"); err != nil {
		return err
	}
	return onEach(writers, func(host string) error { return w.verify(ctx, host) })
}

func (w *workload) verify(ctx context.Context, host string) error {
	if err := w.awaitScript(ctx, host, "pkill -xf "+clientProgram+"; umount "+mountPoint); err != nil {
		return err
	}
	if err := w.run(ctx, host, mountCommand(mountOptions[host], mountPoint)); err != nil {
		return err
	}
	_, err := w.query(ctx, host, fioVerify(fioPrefix(host), w.passes[host].count()))
	return err
}

func (w *workload) addTotals(stats *campaign.Stats) {
	for _, host := range writers {
		client := host + ", " + mountOptions[host]
		stats.Add(client+": blocks written and verified by fio", w.passes[host].count()*fioBlocks)
		stats.Add(client+": writes under a lock", w.writes[host].count())
	}
	stats.Add("idle clients: writes", w.visits.count())
	for _, l := range w.locks() {
		stats.Add(l.name+": granted", l.state().grants)
		stats.Add(l.name+": refused", l.state().refusals)
	}
}
