package main

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/test/lab"
	"haven/test/lab/testcluster"
)

// arrival runs cause, and waits until a node has n addresses of the pool. It returns the interval from the
// first address to the last.
func (s *site) arrival(node string, n int, cause func() error) (lab.Interval, error) {
	log, err := s.lab.Node(node).LogAddresses(pool)
	if err != nil {
		return lab.Interval{}, err
	}
	defer log.Stop()
	if err := cause(); err != nil {
		return lab.Interval{}, err
	}
	err = lab.Eventually(patience(n), func() error {
		if has := log.Count(); has != n {
			return fmt.Errorf("%s has %d of %d addresses", node, has, n)
		}
		return nil
	})
	changes, _ := log.Changes()
	if err != nil {
		return lab.Interval{}, err
	}
	if len(changes) == 0 {
		return lab.Interval{}, fmt.Errorf("%s had the addresses before", node)
	}
	return lab.Interval{From: changes[0].At, To: changes[len(changes)-1].At}, nil
}

// startAll starts the daemons, and returns how long it took until n1 had all addresses.
func (s *site) startAll(addresses int) (time.Duration, error) {
	var begin time.Time
	came, err := s.arrival("n1", addresses, func() error {
		begin = time.Now()
		return s.Start()
	})
	if err != nil {
		return 0, err
	}
	return came.To.Sub(begin), s.awaitStandby()
}

// The stages of a takeover, in their usual order.
const (
	elected      = "a coordinator is elected"
	noticed      = "it finds the owner silent"
	firstGrant   = "first group granted"
	lastGrant    = "last group granted"
	firstAddress = "first address"
	lastAddress  = "last address"
	announced    = "all announced"
)

// takeovers has the figures of each run.
type takeovers struct {
	started, spread []time.Duration
	stages          map[string][]time.Duration // since the power cut
}

// startAndTakeover starts a new cluster for each run, and cuts the power of the node that has all groups.
func startAndTakeover(t *table, p testcluster.Programs, runs int) error {
	for _, n := range slices.Compact([]int{slices.Min(sizes), slices.Max(sizes)}) {
		ours := takeovers{stages: map[string][]time.Duration{}}
		theirs := takeovers{stages: map[string][]time.Duration{}}
		for range fewer(runs) {
			err := havenWith(p, n).with(func(s *site) error { return ours.measure(s, n) })
			if err == nil && hasKeepalived() {
				err = keepalivedWith(n).with(func(s *site) error { return theirs.measure(s, n) })
			}
			if err != nil {
				return err
			}
		}

		start := limits{keepalived: theirs.started}
		spread := limits{keepalived: theirs.spread}
		if n <= 1000 {
			start.median = 2 * time.Second
			spread.median = 300 * time.Millisecond
		}
		name := phrase.Count(n, "group")
		t.row(name+": all started after", ours.started, start)
		if n > 1 {
			t.row(name+", power cut: first address to last", ours.spread, spread)
		}
		t.note("%s, power cut, 500 ms / 2 s: time until", name)
		for _, stage := range []string{elected, noticed, firstGrant, lastGrant, firstAddress, lastAddress, announced} {
			if times := ours.stages[stage]; len(times) > 0 {
				t.row("  "+stage, times, limits{keepalived: theirs.stages[stage]})
			}
		}
	}
	return nil
}

func (to *takeovers) measure(s *site, n int) error {
	started, err := s.startAll(n)
	if err != nil {
		return err
	}
	time.Sleep(time.Second + rand.N(500*time.Millisecond)) // idle, at a random point between two heartbeats
	watch, err := s.lab.Client().WatchARP()
	if err != nil {
		return err
	}
	defer watch.Stop()
	var off time.Time
	came, err := s.arrival("n2", n, func() error {
		off = s.lab.Node("n1").PowerCut()
		return nil
	})
	if err != nil {
		return err
	}

	at := decisions(s.Logs(), off)
	at[firstAddress] = came.From
	at[lastAddress] = came.To
	if last, err := allAnnounced(watch, s.lab.Node("n2"), n); err == nil { // without root the client may drop some
		at[announced] = last
	}
	for stage, when := range at {
		to.stages[stage] = append(to.stages[stage], when.Sub(off))
	}
	to.started = append(to.started, started)
	to.spread = append(to.spread, came.Length())
	return nil
}

// decisions returns when the stages that only the logs show were reached after a power cut.
func decisions(logs string, off time.Time) map[string]time.Time {
	at := map[string]time.Time{}
	first := map[api.NoticeKind]string{
		api.NoticeCoordinator: elected,
		api.NoticeSilent:      noticed,
		api.NoticeGrant:       firstGrant,
	}
	for _, n := range notices(logs) {
		if n.at.Before(off) {
			continue
		}
		if stage, ok := first[n.kind]; ok && (at[stage].IsZero() || n.at.Before(at[stage])) {
			at[stage] = n.at
		}
		if n.kind == api.NoticeGrant && n.node == "n2" {
			at[lastGrant] = n.at
		}
	}
	return at
}

// allAnnounced waits until a node has announced n addresses, and returns when the client heard of the last.
func allAnnounced(watch *lab.Watch, node *lab.Node, n int) (last time.Time, err error) {
	mac := node.MAC(0).String()
	err = lab.Eventually(timeout, func() error {
		heard := map[netip.Addr]bool{}
		for _, c := range watch.Announcements(time.Time{}) {
			if c.MAC == mac && !heard[c.Address] {
				heard[c.Address] = true
				last = c.At
			}
		}
		if len(heard) < n {
			return fmt.Errorf("%d of %d addresses are announced", len(heard), n)
		}
		return nil
	})
	return last, err
}

// oneLine moves a group of many addresses, from the command until the other node has the last one.
func oneLine(t *table, p testcluster.Programs, runs int) error {
	const n = 300
	line := "n1"
	for i := range n {
		line += " " + poolAddress(i) + "/eth0"
	}
	file := fmt.Sprintf("cluster = \"bench\"\n%s[groups]\n%s = %q\n",
		testcluster.NodesSection(nodes, "w1", 1), group, line)
	return haven(p, nodes, file, 1).with(func(s *site) error {
		if _, err := s.startAll(n); err != nil {
			return err
		}
		var times []time.Duration
		for owner := "n1"; len(times) < runs; owner = otherThan(owner) {
			var begin time.Time
			came, err := s.arrival(otherThan(owner), n, func() error {
				begin = time.Now()
				return move(s.daemons.(havenDaemons).Cluster, owner, otherThan(owner))
			})
			if err != nil {
				return err
			}
			times = append(times, came.To.Sub(begin))
		}
		t.row(fmt.Sprintf("%d addresses in one line: a move", n), times, limits{median: 300 * time.Millisecond})
		return nil
	})
}
