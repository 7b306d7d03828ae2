package observer

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"haven/test/chaos/site"
	"haven/test/chaos/span"
)

const (
	// sampleInterval is how often the kernels are asked for their addresses.
	sampleInterval = 20 * time.Millisecond
	// minStall is the delay of a sample from which on the test machine counts as stalled.
	minStall = 100 * time.Millisecond
)

// addressSampler records when each machine's kernel had an address. A claim runs from the first to the last consecutive
// sample, so it is never too long. It also drives the sampler of the mounts.
type addressSampler struct {
	onConflict func(resource string, err error)
	stop       chan struct{}
	done       sync.WaitGroup
	stalled    atomic.Int64 // the total of the stalls, in nanoseconds

	mu      sync.Mutex
	all     map[netip.Addr][]*claim
	current map[*site.Machine]map[netip.Addr]*claim // the claims of each machine's last sample
}

func newAddressSampler(machines []*site.Machine, onConflict func(string, error)) *addressSampler {
	s := &addressSampler{
		onConflict: onConflict,
		stop:       make(chan struct{}),
		all:        map[netip.Addr][]*claim{},
		current:    map[*site.Machine]map[netip.Addr]*claim{},
	}
	mounts := mountSampler{onConflict: onConflict, last: map[*site.Machine][]mount{}}
	s.done.Go(func() {
		for {
			before := time.Now()
			select {
			case <-s.stop:
				return
			case <-time.After(sampleInterval):
			}
			if late := time.Since(before) - sampleInterval; late > minStall {
				s.stalled.Add(int64(late))
			}
			for _, m := range machines {
				s.sample(m)
				mounts.sample(m)
			}
		}
	})
	return s
}

func (s *addressSampler) close() {
	close(s.stop)
	s.done.Wait()
}

func (s *addressSampler) sample(m *site.Machine) {
	begin := time.Now()
	list, _ := m.Addresses() // none while it is being switched off
	end := time.Now()

	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.current[m]
	s.current[m] = map[netip.Addr]*claim{}
	for _, a := range list {
		address, _ := netip.AddrFromSlice(a.IP)
		address = address.Unmap()
		c := before[address]
		if c == nil {
			c = &claim{m.Name(), span.Span{From: end, To: end}}
			s.all[address] = append(s.all[address], c)
		} else {
			c.To = begin
		}
		s.current[m][address] = c

		for other, claims := range s.current {
			// Ask the other kernel again: the address may have moved between the two samples.
			if other != m && claims[address] != nil && other.HasAddress(address) {
				s.onConflict(address.String(), fmt.Errorf("%s and %s have %s", other, m, address))
			}
		}
	}
}

// claims returns the claims on an address that had not ended at t.
func (s *addressSampler) claims(address netip.Addr, t time.Time) (list []claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.all[address] {
		if c.To.After(t) {
			list = append(list, *c)
		}
	}
	return list
}
