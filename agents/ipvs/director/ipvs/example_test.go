package ipvs_test

import (
	"context"
	"fmt"
	"log"
	"net/netip"

	"haven/agents/ipvs/director/ipvs"
	"haven/agents/ipvs/director/ipvs/ipvstest"
	"haven/config"
)

// Create a virtual service, drain one of its servers, and remove the service.
// Apply makes only the calls that are needed.
func ExampleTable_Apply() {
	kernel := &ipvstest.Kernel{} // as root: ipvs.NewSystem(ipvs.Options{})
	table := ipvs.New(kernel)

	web := ipvs.Service{
		Protocol: "tcp", Address: netip.MustParseAddrPort("192.0.2.100:80"),
		Scheduler: "wrr",
		Servers: []ipvs.Server{
			{Address: netip.MustParseAddrPort("192.0.2.21:80"), Forward: config.ForwardRoute, Weight: 1},
			{Address: netip.MustParseAddrPort("192.0.2.22:80"), Forward: config.ForwardRoute, Weight: 1},
		},
	}
	mine := []config.Virtual{web.Virtual} // Apply deletes no other service
	apply := func(want ...ipvs.Service) {
		if _, err := table.Apply(context.Background(), want, mine); err != nil {
			log.Fatal(err)
		}
		for _, call := range kernel.Calls() {
			fmt.Println(call)
		}
	}

	apply(web)
	web.Servers[1].Weight = 0
	apply(web)
	apply()
	// Output:
	// add service tcp 192.0.2.100:80
	// add server tcp 192.0.2.100:80 192.0.2.21:80
	// add server tcp 192.0.2.100:80 192.0.2.22:80
	// update server tcp 192.0.2.100:80 192.0.2.22:80
	// delete service tcp 192.0.2.100:80
}

func ExampleDiff() {
	web := config.Virtual{Protocol: "tcp", Address: netip.MustParseAddrPort("192.0.2.100:80")}
	have := []ipvs.Service{{Virtual: web, Scheduler: "rr"}}
	want := []ipvs.Service{{Virtual: web, Scheduler: "wlc", Servers: []ipvs.Server{
		{Address: netip.MustParseAddrPort("192.0.2.21:80"), Forward: config.ForwardNAT, Weight: 1},
	}}}
	for _, change := range ipvs.Diff(have, want) {
		fmt.Println(change)
	}
	// Output:
	// tcp 192.0.2.100:80 has scheduler rr instead of wlc
	// tcp 192.0.2.100:80: server 192.0.2.21:80 is missing
}
