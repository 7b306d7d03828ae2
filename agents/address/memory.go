package address

import (
	"net/netip"
	"sync"

	"haven/config"
	"haven/internal/network"
)

// address is a parsed definition, and what the agent remembers of it.
type address struct {
	Spec

	mu sync.Mutex
	memory
}

type memory struct {
	// at is where the address last belonged, running or not, because the node may temporarily have no
	// other address in that subnet.
	at    placement
	on    int           // the index of its interface from start to stop; else 0
	route network.Route // Haven's route to its subnet, if it may exist
	// receives says that the address is known to have its local route. A stop that did not finish, maybe
	// of the previous daemon, leaves it without one; see resetAll.
	receives bool
	parked   bool // its instance on lo is a copy (foreign.go)
	copied   bool // it had a copy at the last look
}

func (x *address) recall() memory {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.memory
}

func (x *address) remember(change func(*memory)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	change(&x.memory)
}

// definitions holds the addresses that the agent has been asked about. The zero value is ready, and safe for concurrent use.
type definitions struct {
	mu     sync.Mutex
	byText map[string]*address
	ips    map[netip.Addr]bool
}

// parse returns the address of a resource. It parses each definition once; later calls allocate nothing.
func (d *definitions) parse(r *config.Resource) (*address, error) {
	text := append(make([]byte, 0, 128), r.Agent...)
	for _, word := range r.Args {
		text = append(append(text, 0), word...)
	}
	if len(r.Params) > 0 {
		text = append(text, 1, byte(len(r.Params))) // with an unknown parameter it is another text
		for _, name := range [...]string{"ip", "ipv6addr", "cidr_netmask", "nic", "broadcast", "label", "iflabel", "lvs_support"} {
			text = append(append(text, 1), r.Params[name]...)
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
