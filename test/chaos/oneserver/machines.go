package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"haven/internal/process"
)

// The timer's job runs in the first jobLength of each period. So it never reaches the next period, at whose beginning
// Haven may end it.
const (
	jobPeriod = 20 * time.Second
	jobLength = 15 * time.Second
)

// awaitJobPhase waits until the present period of the timer is between two ages.
func awaitJobPhase(from, to time.Duration) action {
	return func(ctx context.Context, _ *round) error {
		age := time.Duration(time.Now().UnixNano()) % jobPeriod
		if from <= age && age <= to {
			return nil
		}
		return process.Pause(ctx, (from-age+jobPeriod)%jobPeriod)
	}
}

var (
	// duringJob waits until a job has enough time left to be running when a lease that is lost now ends.
	duringJob = awaitJobPhase(time.Second, jobLength-2*deadtime)
	// betweenJobs waits until a command need not wait for a job.
	betweenJobs = awaitJobPhase(jobLength+time.Second, jobLength+2*time.Second)
)

// endedJobsScript prints and removes the marks of the jobs that were ended early. A job that ends by itself removes its
// mark first, so the mark must be tested after the process. A power cut leaves no mark.
const endedJobsScript = `for mark in /run/jobs/*; do
	if [ ! -e "/proc/${mark##*/}" ] && [ -e "$mark" ]; then rm "$mark"; echo "$mark"; fi
done`

// countEndedJobs returns how many jobs have been ended early on the hosts since the last call.
func (s *site) countEndedJobs(ctx context.Context, hosts ...string) (int, error) {
	count := 0
	for _, host := range hosts {
		out, err := s.output(ctx, host, endedJobsScript)
		if err != nil {
			return 0, err
		}
		count += len(strings.Fields(out))
	}
	return count, nil
}

// invocations identifies the present run of each unit that is active on a host.
type invocations map[string]string

func (s *site) readInvocations(ctx context.Context, host string) (invocations, error) {
	found := invocations{}
	for _, svc := range services {
		for _, unit := range svc.units() {
			id, err := s.output(ctx, host, "! systemctl --quiet is-active "+unit+" || systemctl show -P InvocationID "+unit)
			if err != nil {
				return nil, err
			}
			found[unit] = id
		}
	}
	return found, nil
}

// hasRestarted reports whether a unit of the service is active, but not with the run that it had before.
func (now invocations) hasRestarted(svc service, before invocations) bool {
	return slices.ContainsFunc(svc.units(), func(unit string) bool { return now[unit] != "" && now[unit] != before[unit] })
}

// runsShop reports whether a host has the main process of the shop. It starts no process, so it can be called often.
func (s *site) runsShop(host string) bool {
	root, err := s.Container(host).Path("/")
	if err != nil {
		return false
	}
	text, err := os.ReadFile(root + "run/shop.pid")
	pid := strings.TrimSpace(string(text))
	if err != nil || pid == "" {
		return false
	}
	_, err = os.Stat(root + "proc/" + pid)
	return err == nil
}

// measureOverlap returns for how long both nodes have run the shop, when ctx ends.
func (s *site) measureOverlap(ctx context.Context) (overlap time.Duration) {
	for process.Pause(ctx, tick) == nil {
		if s.runsShop(s.Nodes[0]) && s.runsShop(s.Nodes[1]) {
			overlap += tick
		}
	}
	return overlap
}
