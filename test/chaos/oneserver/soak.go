package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/chaos/usage"
)

const (
	// warmUpSteps is the number of steps in which the daemons open and create what they keep for good.
	warmUpSteps = 2
	// slack is by how much a count may stay above its value after the warm-up, because a check or a job may be running.
	// It does not grow with the run, so anything that each step leaves behind soon exceeds it.
	slack = 5
	// releaseTimeout is how long a daemon may keep what a command has needed, such as an idle connection.
	releaseTimeout = time.Minute
)

// listings are the scripts that print a line for each thing of a kind that Haven could leave on a machine.
var listings = map[string]string{
	"descriptors": "ls -l /proc/$(systemctl show -P MainPID havend)/fd",
	"processes":   "ps -e -o args=",
	"units":       "systemctl list-units --all --plain --no-legend",
	"mounts":      "cat /proc/mounts",
	"files":       "find /etc/haven /run/haven* /var/lib/haven* /tmp /var/tmp /run/systemd/system /run/systemd/transient",
}

// counts has the number of things of each kind on one member.
type counts map[string]int

// soak is a site whose first node runs all commands in each step. That node's daemon is never restarted.
type soak struct {
	*site
	stats    *campaign.Stats
	number   int               // of the present step
	baseline map[string]counts // by member; nil during the warm-up
}

func (s *soak) Start(ctx context.Context) error { return s.Converge(ctx) }

func (s *soak) Next(int) campaign.Fault {
	s.number++
	return s
}

func (s *soak) Name() string { return "commands" }

// Inject runs each command once.
func (s *soak) Inject(ctx context.Context) error {
	s.since = time.Now()
	for _, c := range soakCommands {
		if err := s.await(ctx, func() error { _, err := s.checkCalm(ctx); return err }); err != nil {
			return err
		}
		host := s.Nodes[0]
		if c.restartsDaemon {
			host = s.Nodes[1]
		}
		if err := s.run(ctx, host, "cd /root\n"+c.script); err != nil {
			return err
		}
	}
	return nil
}

// Converge brings the groups to the first node, so that all counts are taken in the same state.
func (s *soak) Converge(ctx context.Context) error {
	return s.await(ctx, func() error { return s.gather(ctx, s.Nodes[0], s.Nodes[1]) })
}

// Audit waits until every count is back at its value after the warm-up.
func (s *soak) Audit(ctx context.Context) error {
	if s.number < warmUpSteps {
		return nil
	}
	var now map[string]counts
	err := campaign.Await(ctx, s.log, releaseTimeout, func() (err error) {
		now, err = s.countAll(ctx)
		if err != nil {
			return err
		}
		if s.baseline == nil {
			s.baseline = now
		}
		return campaign.NoHarmToTheMachine.BrokenBy(findLeaks(s.baseline, now))
	})
	s.log.Announcef("%3.0f s  %v", time.Since(s.since).Seconds(), now)
	s.stats.Count("rounds of commands that were judged")
	return err
}

func (s *soak) Finish(context.Context) error {
	if s.number <= warmUpSteps {
		return fmt.Errorf("the first %d steps only warm up: run for longer", warmUpSteps)
	}
	return nil
}

// Logs adds the things that are counted, which show what has leaked.
func (s *soak) Logs(ctx context.Context) map[string]string {
	files := s.site.Logs(ctx)
	for _, host := range s.Members() {
		for kind, script := range listings {
			files[host+"."+kind+".txt"], _ = s.output(ctx, host, script) // the journal says why a host does not answer
		}
	}
	return files
}

// findLeaks returns an error for each count that has grown by more than slack.
func findLeaks(before, now map[string]counts) error {
	var leaks []error
	for _, host := range slices.Sorted(maps.Keys(now)) {
		for _, kind := range slices.Sorted(maps.Keys(now[host])) {
			if now[host][kind] > before[host][kind]+slack {
				leaks = append(leaks, fmt.Errorf("%s has %d %s, and had %d after the warm-up", host, now[host][kind], kind, before[host][kind]))
			}
		}
	}
	return errors.Join(leaks...)
}

func (s *soak) countAll(ctx context.Context) (all map[string]counts, err error) {
	all = map[string]counts{}
	for _, host := range s.Members() {
		all[host], err = s.count(ctx, host)
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (s *soak) count(ctx context.Context, host string) (counts, error) {
	found := counts{}
	for kind, script := range listings {
		out, err := s.output(ctx, host, script+" | wc -l")
		if err != nil {
			return nil, err
		}
		found[kind], err = strconv.Atoi(out[strings.LastIndex(out, "\n")+1:]) // find complains of a file that has just gone
		if err != nil {
			return nil, err
		}
	}

	daemon, err := s.dial(host)
	if err != nil {
		return nil, err
	}
	defer daemon.Close()
	metrics, err := daemon.Metrics(ctx)
	if err != nil {
		return nil, err
	}
	goroutines, err := usage.MetricValue(metrics, "go_goroutines")
	found["goroutines"] = int(goroutines)
	return found, err
}
