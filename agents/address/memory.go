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
	state memory
}

// memory is what the agent keeps about an address between operations.
type memory struct {
	// at is where the address last belonged, running or not. It is kept because the node may
	// temporarily have no other address in that subnet.
	at    placement
	on    int           // the index of its interface while it runs; otherwise 0
	route network.Route // Haven's route to its subnet, if it may exist
	// receives is true if the address is known to have its local route. An unfinished stop, possibly
	// by the previous daemon, leaves it without one; see resetAll.
	receives bool
	parked   bool // its instance on lo is a foreign copy (see foreign.go)
	copied   bool // it had a foreign copy at the last check
}

func (x *address) recall() memory {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.state
}

func (x *address) remember(change func(*memory)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	change(&x.state)
}

// definitions caches the parsed addresses. The zero value is ready, and safe for concurrent use.
type definitions struct {
	mu     sync.Mutex
	byText map[string]*address
	ips    map[netip.Addr]bool
}

// parse returns the address of a resource. It parses each definition once; later calls allocate nothing.
func (d *definitions) parse(r *config.Resource) (*address, error) {
	text := append(make([]byte, 0, 128), r.Agent...)
	for _, word := range r.Args {
		text = append(text, 0)
		text = append(text, word...)
	}
	if len(r.Params) > 0 {
		text = append(text, 1, byte(len(r.Params))) // so that an unknown parameter changes the key
		for _, name := range [...]string{"ip", "ipv6addr", "cidr_netmask", "nic", "broadcast", "label", "iflabel", "lvs_support"} {
			text = append(text, 1)
			text = append(text, r.Params[name]...)
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if x := d.byText[string(text)]; x != nil {
		return x, nil
	}
	s, err := FromResource(*r)
	if err != nil {
		return nil, err
	}
	if d.byText == nil {
		d.byText = map[string]*address{}
		d.ips = map[netip.Addr]bool{}
	}
	x := &address{Spec: s}
	d.byText[string(text)] = x
	d.ips[s.Addr] = true
	return x, nil
}

func (d *definitions) has(ip netip.Addr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.ips[ip]
}
