package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/test/scenario"
)

// stage is a part of a stall.
type stage struct {
	name string
	took time.Duration
}

func (s stage) String() string { return fmt.Sprintf("%s: %.2f s;", s.name, s.took.Seconds()) }

// The stages besides the stops and starts.
const (
	detectionStage = "detection" // with a watchdog, also the wait until the first start
	fencingStage   = "fencing"
	restStage      = "between these steps"
	reconnectStage = "the client's reconnect"
)

// operation is a stop, start or fencing that havend has logged.
type operation struct {
	stage
	end time.Time // on this program's clock
}

// printOperations ends with the host's time, since its clock differs from ours by up to a second.
const printOperations = "journalctl --quiet --unit havend --output short-unix; date +%s.%N"

// readOperations returns the operations of all members that are on. Under Pacemaker there are none.
func (s *site) readOperations(ctx context.Context) (all []operation, err error) {
	for _, host := range s.Members() {
		out, err := s.query(ctx, host, printOperations)
		if errors.Is(err, scenario.ErrOff) {
			continue
		}
		if err != nil {
			return nil, err
		}
		operations, err := parseOperations(out, time.Now())
		if err != nil {
			return nil, fmt.Errorf("read the journal of %s: %w", host, err)
		}
		all = append(all, operations...)
	}
	return all, nil
}

var operationPattern = regexp.MustCompile(`^(\S+) .* (?:action=(start|stop) .*resource=(\S+)|off=true) .*took=(\S+)`)

// parseOperations parses the output of printOperations, which has ended now.
func parseOperations(out string, now time.Time) (list []operation, err error) {
	lines := strings.Split(out, "\n")
	hostNow, err := time.ParseDuration(lines[len(lines)-1] + "s")
	if err != nil {
		return nil, err
	}
	for _, line := range lines {
		found := operationPattern.FindStringSubmatch(line)
		if found == nil {
			continue
		}
		logged, err := time.ParseDuration(found[1] + "s")
		if err != nil {
			return nil, err
		}
		took, err := time.ParseDuration(found[4])
		if err != nil {
			return nil, err
		}
		name := fencingStage
		if action := found[2]; action != "" {
			name = action + " " + found[3]
		}
		list = append(list, operation{stage{name, took}, now.Add(logged - hostNow)})
	}
	return list, nil
}

// breakDown divides the stall after a fault into stages.
func breakDown(operations []operation, fault time.Time, stall, reconnect time.Duration) (stages []stage) {
	slices.SortFunc(operations, func(a, b operation) int { return a.end.Compare(b.end) })
	for _, op := range operations {
		if op.end.Before(fault) {
			continue
		}
		if len(stages) == 0 && !strings.HasPrefix(op.name, "stop ") {
			stages = append(stages, stage{detectionStage, op.end.Sub(fault) - op.took})
		}
		stages = append(stages, op.stage)
	}

	rest := stall - reconnect
	for _, s := range stages {
		rest -= s.took
	}
	return append(stages, stage{restStage, rest}, stage{reconnectStage, reconnect})
}

// stageTime returns the time of all stages with a name. There are several if an operation was retried.
func (m measurement) stageTime(name string) (sum time.Duration) {
	for _, s := range m.stages {
		if s.name == name {
			sum += s.took
		}
	}
	return sum
}
