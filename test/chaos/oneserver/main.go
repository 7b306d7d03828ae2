// Command oneserver judges the promise that a cluster is never worse than one server. A cluster and a single server
// without Haven run the same services in the systemd lab, and get the same faults and the same work. A client compares
// their downtimes in each step. With -soak, the program repeats Haven's commands instead, and looks for what they leave
// behind. It needs root.
//
// setup.txt describes the machines, steps.go lists the steps, and verdict.go has the rules.
package main

import (
	"context"
	"flag"
	"os"
	"time"

	"haven/test/chaos/campaign"
)

type options struct {
	campaign.Options
	isPair    bool // the cluster has no witness
	continues bool // a breach does not end the run
}

func main() { os.Exit(campaign.Main("one-server", run)) }

func run(ctx context.Context) (err error) {
	var o options
	flag.BoolVar(&o.isPair, "pair", false, "leave out the witness, and the steps that need one")
	flag.BoolVar(&o.continues, "continue", false, "continue after a breach of the promise, and report all breaches at the end")
	isSoak := flag.Bool("soak", false, "repeat all commands in each step, and watch descriptors, goroutines, processes, units and files")
	o.Options, err = campaign.ParseFlags(campaign.Options{Length: 30 * time.Minute})
	if err != nil {
		return err
	}

	if *isSoak {
		open := func(ctx context.Context, t *campaign.Trial) (campaign.Cluster, error) {
			s, err := openSite(ctx, o, t.Log)
			return &soak{site: s, stats: t.Stats}, err
		}
		return campaign.Run(ctx, o.Options, campaign.Program{Name: "soak-systemd", Open: open})
	}

	deck, err := campaign.NewDeck(stepsFor(o.isPair), func(s step) string { return s.name }, o.Only)
	if err != nil {
		return err
	}
	open := func(ctx context.Context, t *campaign.Trial) (campaign.Cluster, error) {
		s, err := openSite(ctx, o, t.Log)
		return &comparison{site: s, options: o, trial: t, deck: deck}, err
	}
	return campaign.Run(ctx, o.Options, campaign.Program{Name: "one-server", Open: open})
}
