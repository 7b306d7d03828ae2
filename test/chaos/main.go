// Command chaos does random things to clusters of real daemons in the namespaces lab, and audits them from outside.
//
// The flag -mix chooses what happens; package campaign has most other flags.
//
//	faults  partitions, pauses, kills, power cuts, full disks, changed interfaces and orders, alone or together
//	hands   an administrator's work by hand on a group with a mount, and faults of its standbys and the witness
//	life    months' worth of operators' commands and broken machines, from `haven init` on
//	soak    moves and applies at a steady pace, to find leaks
//
// A mix (mixes.go) is a weighted selection from the table of actions (actions.go), and the shapes of its clusters
// (shapes.go). A seed determines a cluster and its steps. A step (step.go) is one or more actions at once, after which
// the cluster has to converge.
//
// With -mixed, the clusters of faults and hands are in the middle of a rolling upgrade (versions.go).
//
// There is one audit. Each of its checks applies to every mix in which its precondition holds. Those that judge one of
// the promises name it (campaign.Promise). No machine of this lab has data that could be lost, so the promise on
// acknowledged writes is left to the programs for databases and for NFS.
//
//   - At all times (audit.go): no group has two owners, services start and stop in order, a resource that has left the
//     configuration sees no operation, no node is fenced needlessly, and no daemon crashes or leaks.
//   - After each step (converge.go): the nodes agree, nothing that was acknowledged is lost, and every group runs
//     completely on one node that may run it. When all nodes say OK, that is true. A lasting problem is alerted, once.
//   - In the mixes hands and life (drills.go): a cluster that says OK survives a failure, as `haven what-if` has
//     predicted.
//   - In the mix soak (package usage): what each daemon uses levels off.
//
// The evidence comes from package observer. The daemons are asked only what they alone can know.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
	"haven/test/lab"
)

func main() {
	runRole()
	lab.Main(func() int { return campaign.Main("chaos", run) })
}

// runRole does not return if a machine of the lab has started this program as a service, or as systemctl.
func runRole() {
	roles := map[string]func([]string) error{observer.ServiceCommand: observer.Serve, site.SystemctlCommand: site.Systemctl}
	if len(os.Args) < 2 || roles[os.Args[1]] == nil {
		return
	}
	if err := roles[os.Args[1]](os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func run(ctx context.Context) error {
	mixNames := flag.String("mix", faultsMix.name, "what happens to the clusters: faults, hands, life or soak; faults,hands plays both in turn")
	shapeName := flag.String("shape", "", "only the shapes of clusters whose name contains this")
	interval := flag.Duration("interval", soakMix.interval, "between the beginnings of two steps of the soak; 0: as fast as possible")
	released := flag.String("mixed", "", "mix the versions in each cluster: the directory with a release's havend and haven, such as bin/v0.6.0")
	mutated := flag.String("mutants", "", "take out the fixes of mutants.go that match this, and expect a complaint for each")
	o, err := campaign.ParseFlags(campaign.Options{Length: 30 * time.Minute, Verbose: true})
	if err != nil {
		return err
	}
	if err := lab.Available(); err != nil {
		return err
	}
	if *mutated != "" {
		return tryMutants(ctx, *mutated)
	}

	var chosen []mix
	for name := range strings.SplitSeq(*mixNames, ",") {
		m, err := findMix(name, *shapeName)
		if err != nil {
			return err
		}
		if *released != "" {
			m, err = m.withMixedVersions(*released)
			if err != nil {
				return err
			}
		}
		if m.isSoak() {
			m.interval = *interval
		}
		chosen = append(chosen, m)
	}
	return play(ctx, chosen, o)
}

// findMix returns the mix of that name, with only the shapes whose names contain shapeName.
func findMix(name, shapeName string) (mix, error) {
	i := slices.IndexFunc(mixes, func(m mix) bool { return m.name == name })
	if i < 0 {
		return mix{}, fmt.Errorf("no mix is called %q", name)
	}
	m := mixes[i]
	m.shapes = slices.DeleteFunc(slices.Clone(m.shapes), func(s shape) bool { return !strings.Contains(s.name, shapeName) })
	if len(m.shapes) == 0 {
		return mix{}, fmt.Errorf("no shape of the mix %s is called %q", m.name, shapeName)
	}
	return m, nil
}

// play runs the clusters of some mixes in turn. Each has as many steps as those of the first mix.
func play(ctx context.Context, chosen []mix, o campaign.Options) error {
	var names []string
	for _, m := range chosen {
		names = append(names, m.name)
		for _, program := range m.programs {
			if _, err := exec.LookPath(program); err != nil {
				return fmt.Errorf("the mix %s needs a program (make -C test deps): %w", m.name, err)
			}
		}
	}
	open := func(ctx context.Context, t *campaign.Trial) (campaign.Cluster, error) {
		return openCluster(ctx, t, chosen, o)
	}
	return campaign.Run(ctx, o, campaign.Program{Name: strings.Join(names, "+"), Open: open, StepsPerCluster: chosen[0].stepsPerCluster})
}
