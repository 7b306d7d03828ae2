package main

import (
	"net/netip"
	"sync"
	"time"

	"haven/test/lab"
)

// sampleInterval is how often the nodes' kernels are asked for their addresses.
const sampleInterval = 20 * time.Millisecond

// addressSampler records when each node's kernel had a group's address. An interval
// runs from the first to the last consecutive sample, so it is never too long.
type addressSampler struct {
	nodes []*lab.Node
	stop  chan struct{}
	done  sync.WaitGroup

	mu   sync.Mutex
	held map[netip.Addr][]addressInterval
}

// addressInterval is an interval in which a node had an address. present is set while it still has it.
type addressInterval struct {
	node     string
	from, to time.Time
	present  bool
}

func newAddressSampler(nodes []*lab.Node, addresses []netip.Addr) *addressSampler {
	h := &addressSampler{nodes: nodes, stop: make(chan struct{}), held: map[netip.Addr][]addressInterval{}}
	for _, a := range addresses {
		h.held[a] = nil
	}
	h.done.Go(func() {
		tick := time.NewTicker(sampleInterval)
		defer tick.Stop()
		for {
			select {
			case <-h.stop:
				return
			case <-tick.C:
				for _, n := range nodes {
					h.sample(n)
				}
			}
		}
	})
	return h
}

func (s *addressSampler) close() {
	close(s.stop)
	s.done.Wait()
}

func (s *addressSampler) sample(n *lab.Node) {
	begin := time.Now()
	list, err := n.Addresses()
	if err != nil {
		list = nil // it is being turned off
	}
	end := time.Now()
	has := map[netip.Addr]bool{}
	for _, a := range list {
		if got, ok := netip.AddrFromSlice(a.IP); ok {
			has[got.Unmap()] = true
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for address, runs := range s.held {
		last := -1
		for i := range runs {
			if runs[i].node == n.Name() && runs[i].present {
				last = i
			}
		}
		switch {
		case has[address] && last >= 0:
			runs[last].to = begin
		case has[address]:
			s.held[address] = append(runs, addressInterval{node: n.Name(), from: end, to: end, present: true})
		case last >= 0:
			runs[last].present = false
		}
	}
}

// since returns the intervals of an address that had not ended at t.
func (s *addressSampler) since(address netip.Addr, t time.Time) []addressInterval {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []addressInterval
	for _, r := range s.held[address] {
		if r.to.After(t) {
			list = append(list, r)
		}
	}
	return list
}

// holders returns the nodes that have the address now.
func (s *addressSampler) holders(address netip.Addr) (nodes []string) {
	for _, n := range s.nodes {
		if n.HasAddress(address) {
			nodes = append(nodes, n.Name())
		}
	}
	return nodes
}
