package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/test/lab/scenario"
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

// operation is a stop, start or fencing that havend has logged, or the moment at which Corosync has given a member up.
type operation struct {
	stage
	end time.Time // on this program's clock
}

// printOperations ends with the host's time, since its clock differs from ours by up to a second.
const printOperations = "journalctl --quiet --unit havend --unit corosync --output short-unix; date +%s.%N"

// readOperations returns the operations of all members that are on.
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

var operationPattern = regexp.MustCompile(`^\S+ .* (?:action=(start|stop) .*resource=(\S+)|off=true) .*took=(\S+)`)

// lostMemberPattern matches the line with which Corosync's token and consensus timeouts have ended.
var lostMemberPattern = regexp.MustCompile(`^\S+ .*\[TOTEM *\].* left: `)

// parseOperations parses the output of printOperations, which has ended now.
func parseOperations(out string, now time.Time) (list []operation, err error) {
	lines := strings.Split(out, "\n")
	hostNow, err := time.ParseDuration(lines[len(lines)-1] + "s")
	if err != nil {
		return nil, err
	}
	for _, line := range lines {
		s, err := parseStage(line)
		if err != nil {
			return nil, err
		}
		if s.name == "" {
			continue
		}
		timestamp, _, _ := strings.Cut(line, " ")
		logged, err := time.ParseDuration(timestamp + "s")
		if err != nil {
			return nil, err
		}
		list = append(list, operation{s, now.Add(logged - hostNow)})
	}
	return list, nil
}

// parseStage returns the stage that ends with a line of the journal, or the zero value.
func parseStage(line string) (stage, error) {
	if lostMemberPattern.MatchString(line) {
		return stage{name: detectionStage}, nil // breakDown adds the time since the fault
	}
	found := operationPattern.FindStringSubmatch(line)
	if found == nil {
		return stage{}, nil
	}
	name := fencingStage
	if action := found[1]; action != "" {
		name = action + " " + found[2]
	}
	took, err := time.ParseDuration(found[3])
	return stage{name, took}, err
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

// These methods divide the stalls into timers and work, as stallSummary describes.

func (m measurement) detection() time.Duration { return m.stageTime(detectionStage) }

func (m measurement) work() time.Duration { return m.write - m.detection() - m.reconnect() }

func (m measurement) reconnect() time.Duration { return m.stageTime(reconnectStage) }

func (m measurement) grace() time.Duration { return max(m.open-m.write, 0) }

// stageTime returns the time of all stages with a name. There are several if an operation was retried.
func (m measurement) stageTime(name string) (sum time.Duration) {
	for _, s := range m.stages {
		if s.name == name {
			sum += s.took
		}
	}
	return sum
}
