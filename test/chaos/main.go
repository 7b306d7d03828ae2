// Command chaos injects random faults into clusters of real daemons in network
// namespaces, and checks Haven's guarantees from outside.
//
// A seed determines a cluster (shape, timing, groups) and its steps:
// partitions, pauses, kills, power cuts, stops, changed interfaces, lost
// netlink events, requests and reloads, alone or together. Package campaign has the flags.
//
// The audits ask the nodes' kernels, the services themselves (each holds a lock
// that is exclusive across all nodes, and a connection that ends with it), and
// the network by ARP. The daemons are asked only what they alone can know:
// whether they agree, and which requests they have stored.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab"
	"haven/test/lab/testcluster"
)

func main() {
	if len(os.Args) > 2 && os.Args[1] == serviceCommand {
		os.Exit(serviceMain(os.Args[2:]))
	}
	lab.Main(func() int { return campaign.Main("chaos", run) })
}

func run(ctx context.Context) error {
	shapeName := flag.String("shape", "", "only shapes whose name contains this")
	o, err := campaign.ParseFlags(campaign.Options{Length: 30 * time.Minute, Verbose: true})
	if err != nil {
		return err
	}
	if err := lab.Available(); err != nil {
		return err
	}
	programs, err := testcluster.Find(filepath.Join(o.Bin, "havend"), filepath.Join(o.Bin, "haven"))
	if err != nil {
		return err
	}
	from := slices.DeleteFunc(slices.Clone(shapes), func(s shape) bool { return !strings.Contains(s.name, *shapeName) })
	if len(from) == 0 {
		return fmt.Errorf("no shape is called %q", *shapeName)
	}

	open := func(_ context.Context, t *campaign.Trial) (campaign.Cluster, error) {
		c := generateCluster(t.Seed, from)
		c.faults = o.Only
		t.Log.Printf("%v", c)
		t.Stats.Count("clusters of " + c.name)
		return newHarness(c, programs, t)
	}
	return campaign.Run(ctx, o, campaign.Program{Name: "chaos", Open: open, StepsPerCluster: 6})
}
