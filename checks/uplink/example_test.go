package uplink_test

import (
	"fmt"

	"haven/checks/uplink"
	"haven/cluster/protocol"
)

// Track whether this machine reaches at least one of its routers. The output is not
// checked, because a ping needs CAP_NET_RAW or a group in net.ipv4.ping_group_range.
func Example() {
	results := make(chan protocol.Pinged, 1)
	monitor := uplink.New(uplink.Options{Deliver: func(p protocol.Pinged) {
		select {
		case results <- p:
		default: // Deliver must not block
		}
	}})
	defer monitor.Close()

	monitor.Configure([]string{"192.0.2.1", "2001:db8::1"})
	first := <-results
	fmt.Println(first.OK, first.Reason) // true ping host 192.0.2.1 answers
}
