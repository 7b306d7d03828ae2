package ping_test

import (
	"fmt"

	"haven/cluster/protocol"
	"haven/membership/ping"
)

// Track whether this machine reaches at least one of its routers. The output is not
// checked, because a ping needs CAP_NET_RAW or a group in net.ipv4.ping_group_range.
func Example() {
	results := make(chan protocol.Pinged, 1)
	prober := ping.Start(ping.Options{Deliver: func(p protocol.Pinged) {
		select {
		case results <- p:
		default: // Deliver must not block
		}
	}})
	defer prober.Close()

	prober.Configure([]string{"192.0.2.1", "2001:db8::1"})
	first := <-results
	fmt.Println(first.OK, first.Reason) // true ping host 192.0.2.1 answers
}
