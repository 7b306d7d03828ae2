package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"text/template"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

// These hosts have no Haven.
const (
	singleServer = "s1"
	clientHost   = "c1"
)

const (
	deadtime = 3 * time.Second
	// waitTimeout is the timeout of every command, and of the waits that are not judged. It allows for a busy machine.
	waitTimeout = 2 * time.Minute

	// programDir is where all hosts see the directory with the programs under test.
	programDir   = "/opt/haven"
	havenPackage = programDir + "/haven.deb"
)

//go:embed setup.txt
var setUpTemplate string

// site is a lab with a cluster, a single server and a client.
type site struct {
	*nspawn.Lab
	scenario.Topology
	log   *campaign.Log
	since time.Time // when the present step began
}

// parseSetUp returns the scenario that sets a site up.
func parseSetUp(isPair bool) (*scenario.Scenario, error) {
	t, err := template.New("setup.txt").Parse(setUpTemplate)
	if err != nil {
		return nil, err
	}
	var text strings.Builder
	err = t.Execute(&text, map[string]any{
		"HasWitness":    !isPair,
		"Deadtime":      deadtime,
		"Package":       havenPackage,
		"JobSeconds":    jobLength.Seconds(),
		"PeriodSeconds": jobPeriod.Seconds(),
	})
	if err != nil {
		return nil, err
	}
	return scenario.Parse("setup.txt", text.String())
}

// openSite returns a site whose daemons have been started.
func openSite(ctx context.Context, o options, log *campaign.Log) (*site, error) {
	setUp, err := parseSetUp(o.isPair)
	if err != nil {
		return nil, err
	}
	bin, err := filepath.Abs(o.Bin)
	if err != nil {
		return nil, err
	}
	programs, err := scenario.ReadPrograms(filepath.Join(bin, "havend"), filepath.Join(bin, "haven"), "etc/systemd/havend.service")
	if err != nil {
		return nil, err
	}
	lab, err := nspawn.Open(ctx, setUp.Topology, nspawn.Volume{Path: programDir, Shared: true, Source: bin})
	if err != nil {
		return nil, err
	}

	s := &site{Lab: lab, Topology: setUp.Topology, log: log, since: time.Now()}
	player := &scenario.Player{Programs: programs, Out: log}
	if err := player.Play(ctx, setUp, lab); err != nil {
		return nil, errors.Join(o.Report(ctx, log, s.Logs, err), s.Close())
	}
	return s, nil
}

// output runs a script on a host, and returns what it prints. Each of its commands must succeed.
func (s *site) output(ctx context.Context, host, script string) (string, error) {
	out, err := campaign.Output(ctx, s.Container(host), waitTimeout, "set -e\n"+script)
	if err != nil {
		return "", fmt.Errorf("on %s: %s: %w", host, script, err)
	}
	return out, nil
}

// run is like output, for a script that changes something. The log has it.
func (s *site) run(ctx context.Context, host, script string) error {
	s.log.Printf("%s# %s", host, script)
	_, err := s.output(ctx, host, script)
	return err
}

// await retries a condition until it is met.
func (s *site) await(ctx context.Context, condition func() error) error {
	return campaign.Await(ctx, s.log, waitTimeout, condition)
}

// Logs returns the status of each member, and the journals since the present step began.
func (s *site) Logs(ctx context.Context) map[string]string {
	files := map[string]string{}
	collect := func(host, suffix, script string) {
		out, err := campaign.Output(ctx, s.Container(host), 10*time.Second, script)
		if err != nil {
			out = err.Error() // it has the output
		}
		files[host+suffix] = out
	}
	journal := fmt.Sprintf("journalctl --no-pager --utc -o short-precise --no-hostname --since @%d", s.since.Unix()-1)
	for _, host := range s.Members() {
		collect(host, ".status.txt", "haven status --why")
		collect(host, ".journal.log", journal)
	}
	collect(singleServer, ".journal.log", journal)
	return files
}

// inParallel calls do for all values at the same time.
func inParallel[T any](values []T, do func(T) error) error {
	failures := make([]error, len(values))
	var all sync.WaitGroup
	for i, value := range values {
		all.Go(func() { failures[i] = do(value) })
	}
	all.Wait()
	return errors.Join(failures...)
}
