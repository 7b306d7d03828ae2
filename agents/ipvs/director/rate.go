package director

import (
	"net/netip"
	"time"

	"haven/agents/ipvs/director/ipvs"
	"haven/agents/ipvs/director/status"
	"haven/config"
)

// rateKey is a service, or one server of a service.
type rateKey struct {
	virtual config.Virtual
	server  netip.AddrPort // zero: the service
}

// rate holds the last sample of some counters, and their totals and rates.
type rate struct {
	at      time.Time
	stats   ipvs.Stats
	traffic status.Traffic
}

// sampleInterval is the minimum time between two samples.
const sampleInterval = time.Second

// sample stores the kernel's table for Status. The caller holds mu.
func (d *Directors) sample(found map[config.Virtual]ipvs.Service) {
	now := time.Now()
	d.observed = found
	rates := make(map[rateKey]rate, len(d.rates))
	for v := range d.applied {
		s, ok := found[v]
		if !ok {
			continue
		}
		rates[rateKey{virtual: v}] = d.rates[rateKey{virtual: v}].next(s.Stats, now)
		for _, x := range s.Servers {
			k := rateKey{v, x.Address}
			rates[k] = d.rates[k].next(x.Stats, now)
		}
	}
	d.rates = rates
}

// next follows the counters of a service or server.
func (r rate) next(s ipvs.Stats, now time.Time) rate {
	if r.at.IsZero() {
		return rate{
			at: now, stats: s,
			traffic: status.Traffic{
				Connections: s.Connections,
				PacketsIn:   s.PacketsIn,
				PacketsOut:  s.PacketsOut,
				BytesIn:     s.BytesIn,
				BytesOut:    s.BytesOut,
			},
		}
	}
	elapsed := now.Sub(r.at)
	if elapsed < sampleInterval {
		return r
	}
	t := r.traffic
	connections := counterIncrease(r.stats.Connections, s.Connections, 32)
	in := counterIncrease(r.stats.BytesIn, s.BytesIn, 64)
	out := counterIncrease(r.stats.BytesOut, s.BytesOut, 64)
	t.Connections += connections
	t.PacketsIn += counterIncrease(r.stats.PacketsIn, s.PacketsIn, 32)
	t.PacketsOut += counterIncrease(r.stats.PacketsOut, s.PacketsOut, 32)
	t.BytesIn += in
	t.BytesOut += out
	t.PerSecond = float64(connections) / elapsed.Seconds()
	t.BytesInPS = float64(in) / elapsed.Seconds()
	t.BytesOutPS = float64(out) / elapsed.Seconds()
	return rate{at: now, stats: s, traffic: t}
}

// counterIncrease returns the increase of a counter. A lower value means that the counter wrapped at 32 bits, if the
// old value was close to that limit. Otherwise the counter was zeroed (ipvsadm -Z), or its entry was removed and added
// again.
func counterIncrease(was, is uint64, bits int) uint64 {
	switch {
	case is >= was:
		return is - was
	case bits == 32 && was-is > 1<<31:
		return is + 1<<32 - was
	}
	return is
}
