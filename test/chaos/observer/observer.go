// Package observer watches who owns what in a site, without asking the daemons. It has four sources: the addresses in
// the machines' kernels, their mount tables, the answers to ARP requests, and the services themselves. Each service
// holds a lock that is exclusive across all machines, and a connection that ends with its process.
//
// A resource is named as in a group's line: an address without its prefix length, or the name of a service or disk.
package observer

import (
	"net/netip"
	"strings"
	"sync"
	"time"

	"haven/test/chaos/site"
	"haven/test/chaos/span"
	"haven/test/lab"
)

// Observer watches a site. It is safe for concurrent use.
type Observer struct {
	*Services
	site      *site.Site
	addresses *addressSampler
}

// Start begins to watch a site. It calls onConflict, from any goroutine, whenever it sees a resource on two machines.
func Start(s *site.Site, onConflict func(resource string, err error)) (*Observer, error) {
	services, err := newServices(s.Dir(), onConflict)
	if err != nil {
		return nil, err
	}
	return &Observer{Services: services, site: s, addresses: newAddressSampler(s.Machines, onConflict)}, nil
}

// Close ends the watch.
func (o *Observer) Close() {
	o.addresses.close()
	o.socket.Close()
}

// Stopwatch returns a function that reports the elapsed time. It leaves out the time for which the test machine itself
// has stalled, which does not count against Haven.
func (o *Observer) Stopwatch() func() time.Duration {
	begin := time.Now()
	stalled := o.addresses.stalled.Load()
	return func() time.Duration { return time.Since(begin) - time.Duration(o.addresses.stalled.Load()-stalled) }
}

// Holders returns the names of the machines that have a resource now.
func (o *Observer) Holders(resource string) (names []string) {
	address, err := netip.ParseAddr(resource)
	isAddress, isDisk := err == nil, strings.HasSuffix(resource, DiskSuffix)
	if !isAddress && !isDisk {
		for _, p := range o.Running(resource) {
			names = append(names, p.Node)
		}
		return names
	}
	for _, m := range o.site.Machines {
		if isAddress && m.HasAddress(address) || isDisk && hasDisk(mountsOf(m), resource) {
			names = append(names, m.Name())
		}
	}
	return names
}

const (
	// probeInterval is the time between two ARP requests for an address, and between two datagrams to it.
	probeInterval = 10 * time.Millisecond
	// maxARPGap is the longest gap between a machine's ARP replies within one claim.
	maxARPGap = 50 * time.Millisecond
)

// Window is a period, such as one step, in which the client also probes some addresses.
type Window struct {
	Begin time.Time

	observer *Observer
	watches  map[netip.Addr]*lab.Watch
	probes   map[netip.Addr]*lab.Probe
}

// Watch opens a window. The caller must stop it.
func (o *Observer) Watch(addresses []netip.Addr) (*Window, error) {
	w := &Window{Begin: time.Now(), observer: o, watches: map[netip.Addr]*lab.Watch{}, probes: map[netip.Addr]*lab.Probe{}}
	for _, a := range addresses {
		watch, err := o.site.Client().WatchAddress(a, probeInterval)
		if err != nil {
			w.Stop()
			return nil, err
		}
		w.watches[a] = watch
		probe, err := o.site.Client().Probe(a, probeInterval)
		if err != nil {
			w.Stop()
			return nil, err
		}
		w.probes[a] = probe
	}
	return w, nil
}

// Stop ends the probes. Their results remain available.
func (w *Window) Stop() {
	var all sync.WaitGroup // the kernel takes a while to close each packet socket
	for _, watch := range w.watches {
		all.Go(watch.Stop)
	}
	for _, probe := range w.probes {
		all.Go(probe.Stop)
	}
	all.Wait()
}

// Outage returns the longest time for which one of the window's addresses has not answered the client.
func (w *Window) Outage(address netip.Addr) time.Duration { return w.probes[address].Outage(w.Begin) }

// claim is a span in which a machine had a resource.
type claim struct {
	node string
	span.Span
}

// Overlap is a span in which the machines A and B both had a resource.
type Overlap struct {
	span.Span
	A, B      string
	Evidence  string // such as "the kernels had 10.77.1.110"
	IsService bool   // and not an address
}

// Overlaps returns what each source has seen of two owners of a resource since the window began.
func (w *Window) Overlaps(resource string) []Overlap {
	address, err := netip.ParseAddr(resource)
	if err != nil {
		return overlaps(w.observer.claims(resource, w.Begin), "service "+resource+" ran", true)
	}
	var answers []claim
	if watch := w.watches[address]; watch != nil {
		for mac, held := range watch.Holders(maxARPGap) {
			for _, interval := range held {
				answers = append(answers, claim{w.observer.site.NodeOf(mac), span.Span(interval)})
			}
		}
	}
	inKernels := overlaps(w.observer.addresses.claims(address, w.Begin), "the kernels had "+resource, false)
	return append(inKernels, overlaps(answers, "ARP was answered for "+resource, false)...)
}

func overlaps(claims []claim, evidence string, isService bool) (list []Overlap) {
	for i, x := range claims {
		for _, y := range claims[i+1:] {
			if both := x.Intersect(y.Span); x.node != y.node && both.Length() > 0 {
				list = append(list, Overlap{both, x.node, y.node, evidence, isService})
			}
		}
	}
	return list
}
