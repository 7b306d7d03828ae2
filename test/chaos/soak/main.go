// Command soak looks for leaks. It moves groups and applies configurations through the command line, on two nodes and a
// witness in the namespaces lab, and samples what each daemon uses. It fails unless every measure levels off, or if
// there were fewer than 3,000 moves or 500 applies per hour. trend.go has the criterion.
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
	"haven/test/lab/testcluster"
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == serviceCommand {
		fmt.Fprintln(os.Stderr, serve())
		os.Exit(1)
	}
	lab.Main(func() int { return campaign.Main("soak", run) })
}

func run(ctx context.Context) error {
	interval := flag.Duration("interval", 500*time.Millisecond, "between the beginnings of two steps; 0: as fast as possible")
	o, err := campaign.ParseFlags(campaign.Options{Length: time.Hour})
	if err != nil {
		return err
	}
	programs, err := testcluster.Find(filepath.Join(o.Bin, "havend"), filepath.Join(o.Bin, "haven"))
	if err != nil {
		return err
	}
	deck, err := campaign.NewDeck(workload(), func(op operation) string { return op.name }, o.Only)
	if err != nil {
		return err
	}

	s := &soak{deck: deck, interval: *interval, length: o.Length}
	if o.Steps > 0 {
		s.length = time.Duration(o.Steps) * max(*interval, 100*time.Millisecond)
	}
	open := func(_ context.Context, t *campaign.Trial) (campaign.Cluster, error) { return s, s.open(t, programs) }
	return campaign.Run(ctx, o, campaign.Program{Name: "soak", Open: open})
}
