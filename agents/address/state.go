package address

import (
	"net/netip"
	"sync"

	"haven/config"
	"haven/internal/network"
)

// address is a parsed definition with its run-time state.
type address struct {
	Spec

	mu    sync.Mutex
	state addressState
}

// addressState is what the agent keeps about an address between operations.
type addressState struct {
	// placement is where the address last belonged, running or not. It is kept because the node may
	// temporarily have no other address in that subnet.
	placement placement
	ifIndex   int           // the index of the interface while the address runs; otherwise 0
	route     network.Route // Haven's route to the subnet, if that route may exist
	// hasLocalRoute is true if the address is known to have its local route. An unfinished stop, possibly by the
	// previous daemon, leaves the address without that route; see resetAll.
	hasLocalRoute  bool
	loopbackCopy   bool // its instance on lo is a foreign copy (see foreign.go)
	hadForeignCopy bool // the address had a foreign copy at the last check
}

func (x *address) snapshot() addressState {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.state
}

func (x *address) update(change func(*addressState)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	change(&x.state)
}

// definitions caches the parsed addresses. The zero value is ready, and safe for concurrent use.
type definitions struct {
	mu    sync.Mutex
	byKey map[string]*address
	ips   map[netip.Addr]bool
}

// parse returns the address of a resource. It parses each definition once; later calls allocate nothing.
func (d *definitions) parse(r *config.Resource) (*address, error) {
	key := append(make([]byte, 0, 128), r.Agent...)
	for _, word := range r.Args {
		key = append(key, 0)
		key = append(key, word...)
	}
	if len(r.Params) > 0 {
		key = append(key, 1, byte(len(r.Params))) // so that an unknown parameter changes the key
		for _, name := range [...]string{"ip", "ipv6addr", "cidr_netmask", "nic", "broadcast", "label", "iflabel", "lvs_support"} {
			key = append(key, 1)
			key = append(key, r.Params[name]...)
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if x := d.byKey[string(key)]; x != nil {
		return x, nil
	}
	s, err := FromResource(*r)
	if err != nil {
		return nil, err
	}
	if d.byKey == nil {
		d.byKey = map[string]*address{}
		d.ips = map[netip.Addr]bool{}
	}
	x := &address{Spec: s}
	d.byKey[string(key)] = x
	d.ips[s.Addr] = true
	return x, nil
}

func (d *definitions) has(ip netip.Addr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ips[ip]
}
