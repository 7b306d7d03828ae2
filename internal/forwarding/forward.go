package forwarding

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

const (
	// askInterval is the time between two questions to a former owner.
	askInterval = 100 * time.Millisecond
	// firstAnswerTimeout is how long the start of an address waits for a former owner, which serves the clients meanwhile.
	firstAnswerTimeout = 500 * time.Millisecond
	// searchTime is how long the new owner asks the whole link, for further nodes that drain.
	searchTime = time.Second
	// silenceTimeout ends the forwarding to a node that has died, or that the network no longer lets answer. It allows
	// for a pause of that node.
	silenceTimeout = 2 * time.Second
	// maxTargets limits how often a packet is copied.
	maxTargets = 8
)

// forward is the role of a new owner.
type forward struct {
	Address
	beacon  *beacon
	filter  *filter
	targets map[hardwareAddress]message // the newest answer of each node that drains
}

// newForward does all that must be done before the address is announced.
func newForward(a Address) (_ *forward, err error) {
	f := &forward{Address: a, targets: map[hardwareAddress]message{}}
	defer func() {
		if err != nil {
			f.close()
		}
	}()
	if f.beacon, err = openBeacon(a); err != nil {
		return nil, err
	}
	if err := f.awaitFirstAnswer(); err != nil {
		return nil, err
	}
	if f.filter, err = newFilter(a); err != nil {
		return nil, err
	}
	for len(f.beacon.received) > 0 {
		f.record(<-f.beacon.received)
	}
	return f, f.updateFilter()
}

var errNoAnswer = errors.New("the former owner does not answer; the network may not let it send from the virtual IP")

func (f *forward) awaitFirstAnswer() error {
	timeout := time.After(firstAnswerTimeout)
	for len(f.targets) == 0 {
		f.beacon.ask(everybody)
		select {
		case m := <-f.beacon.received:
			f.record(m)
		case <-time.After(askInterval):
		case <-timeout:
			return errNoAnswer
		}
	}
	return nil
}

func (f *forward) run(ctx context.Context, publish func(Progress)) {
	began := time.Now()
	tick := time.NewTicker(askInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-f.beacon.received:
			f.record(m)
		case <-tick.C:
			f.ask(time.Since(began) < searchTime)
		}
		if err := f.updateFilter(); err != nil {
			f.Log.Warn("cannot forward the connections of a virtual IP any longer; they are reset", "address", f.IP, "error", err)
			return
		}

		if len(f.targets) == 0 || time.Since(began) > f.Limit {
			return
		}
		publish(f.left())
	}
}

// ask asks the nodes that drain how far they are, and forgets those that have been silent for too long.
func (f *forward) ask(isSearching bool) {
	if isSearching {
		f.beacon.ask(everybody)
	}
	for node, answer := range f.targets {
		if time.Since(answer.at) > silenceTimeout {
			f.Log.Warn("the former owner of a virtual IP no longer answers; its connections are reset", "address", f.IP, "mac", node)
			delete(f.targets, node)
		} else if !isSearching {
			f.beacon.ask(node)
		}
	}
}

// record takes an answer.
func (f *forward) record(m message) {
	earlier, isKnown := f.targets[m.from]
	switch {
	case m.isQuestion:
	case m.left.Until.IsZero():
		delete(f.targets, m.from)
	case isKnown:
		if earlier.left.Until.Sub(m.left.Until) < time.Second {
			m.left.Until = earlier.left.Until // the delay of each answer would change it a little
		}
		f.targets[m.from] = m
	case len(f.targets) < maxTargets:
		f.targets[m.from] = m
	}
}

func (f *forward) updateFilter() error {
	return f.filter.setTargets(slices.SortedFunc(maps.Keys(f.targets), hardwareAddress.compare))
}

func (f *forward) left() (sum Progress) {
	for _, answer := range f.targets {
		sum = sum.plus(answer.left)
	}
	return sum
}

func (f *forward) close() {
	f.filter.close()
	f.beacon.close()
}
