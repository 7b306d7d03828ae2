// Command lifecycle is a chaos test of cluster administration. It subjects real daemons in the namespaces
// lab to months' worth of operator commands and machine faults, and checks that the status is truthful.
//
// A seed determines the shape of a cluster and its rounds. A round is one step of steps.go, or two
// at once, and may be interrupted by a kill or a power cut. The audit follows each round:
//
//   - While a node does not say OK, the commands after `fix:` are run. They must bring it back.
//   - When all nodes say OK, every group must serve. Then one node loses power, and every group must
//     serve again within the time that `haven what-if` has named; or all machines are rebooted; or all
//     shut down, and a bare majority boots and must decide.
//   - While one of three members has shut down, an owner keeps its groups without quorum.
//   - Restarting a daemon or rebooting a standby disturbs no service, with or without a snapshot of the log.
//   - Renaming, merging, splitting, reordering or deleting groups restarts no process that the new lines leave valid.
//   - A lasting problem is alerted once and resolved once, also across a change of coordinator.
//   - No group has two owners at any time, and a resource that has left the configuration sees no operation.
//
// A fault stays for as long as the status says OK. Package campaign has the flags, besides -mutants.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab"
)

func main() {
	if filepath.Base(os.Args[0]) == serviceName {
		fmt.Fprintln(os.Stderr, serve(os.Args[1:]))
		os.Exit(1)
	}
	lab.Main(func() int { return campaign.Main("lifecycle", run) })
}

func run(ctx context.Context) error {
	mutated := flag.String("mutants", "", "take out the fixes of mutants.go that match this, and expect a complaint for each")
	o, err := campaign.ParseFlags(campaign.Options{Length: 30 * time.Minute, Clusters: 3, Verbose: true})
	if err != nil {
		return err
	}
	if err := lab.Available(); err != nil {
		return err
	}
	if *mutated != "" {
		return tryMutants(ctx, *mutated)
	}
	return play(ctx, o)
}

func play(ctx context.Context, o campaign.Options) error {
	deck, err := newDeck(o.Only)
	if err != nil {
		return err
	}
	open := func(ctx context.Context, t *campaign.Trial) (campaign.Cluster, error) {
		return newHarness(ctx, t, o.Bin, deck)
	}
	return campaign.Run(ctx, o, campaign.Program{Name: "life", Open: open, StepsPerCluster: 30})
}
