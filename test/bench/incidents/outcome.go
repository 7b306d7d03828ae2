package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/test/bench/sample"
)

// observations is what a client has seen.
type observations struct {
	requests []request
	events   []time.Time // in order
}

type request struct {
	sent     time.Time
	answered bool
}

// longestStall returns the longest interval between two requests. It is much more than a tick only if the client itself
// was not scheduled, and then the figures include time that no setup is to blame for.
func (o observations) longestStall() time.Duration {
	var times []time.Time
	for _, r := range o.requests {
		times = append(times, r.sent)
	}
	slices.SortFunc(times, time.Time.Compare)
	longest, _ := sample.LongestGap(times)
	return longest
}

// state is the client's situation during one tick.
type state int

const (
	served        state = iota
	requestsFail        // the latest short request was not answered in time
	onlyWaitsFail       // short requests are answered, but the waiting connection is silent
)

// timeline has the state for each tick of a window.
type timeline []state

// timeline judges each tick of a window. A gap between two events counts as a whole, if it is longer than patience.
func (o observations) timeline(begin time.Time, window time.Duration) timeline {
	requests := slices.SortedFunc(slices.Values(o.requests), func(a, b request) int { return a.sent.Compare(b.sent) })
	// The client watches for that long after the window. A connection that has no event by then is still silent.
	events := append(slices.Clone(o.events), begin.Add(window+patience))
	states := make(timeline, window/tick)
	for i := range states {
		now := begin.Add(time.Duration(i) * tick)
		nextRequest, _ := slices.BinarySearchFunc(requests, now, func(r request, t time.Time) int { return r.sent.Compare(t) })
		nextEvent, _ := slices.BinarySearchFunc(events, now, time.Time.Compare)
		switch {
		case nextRequest == 0 || !requests[nextRequest-1].answered:
			states[i] = requestsFail
		case nextEvent == 0 || events[nextEvent].Sub(events[nextEvent-1]) > patience:
			states[i] = onlyWaitsFail
		}
	}
	return states
}

// String lists when short requests failed, in seconds from the beginning of the window.
func (t timeline) String() string {
	const maxPeriods = 12
	var periods []string
	for from := 0; from < len(t); from++ {
		if t[from] != requestsFail {
			continue
		}
		if len(periods) == maxPeriods {
			periods = append(periods, "…")
			break
		}
		to := from
		for to < len(t) && t[to] == requestsFail {
			to++
		}
		periods = append(periods, fmt.Sprintf("%s-%s", ticks(from), ticks(to)))
		from = to
	}
	return strings.Join(periods, " ")
}

// ticks is a time in ticks. It is printed in seconds.
type ticks int

func (t ticks) String() string { return fmt.Sprintf("%.1f", (time.Duration(t) * tick).Seconds()) }

func (t ticks) wholeSeconds() int { return int((t + second/2) / second) }

const second = ticks(time.Second / tick)

// outcome is the result of one setup in one incident.
type outcome struct {
	// Lost is the time during which short requests failed, or the waiting connection was without service.
	Lost ticks `json:"lost"`
	// Worst is set if the outcome is the median of several runs. It is the longest time that any of them has lost.
	Worst ticks `json:"worst,omitempty"`
	// NeedsOperator means that no short request was answered in the last five seconds of the window.
	NeedsOperator bool `json:"needs_operator,omitempty"`
	// SawErrors and Deadtime are set only for NFS: see nfsincident.Result.
	SawErrors bool   `json:"saw_errors,omitempty"`
	Deadtime  string `json:"deadtime,omitempty"`
}

func (t timeline) outcome() outcome {
	var o outcome
	for _, s := range t {
		if s != served {
			o.Lost++
		}
	}
	end := t[len(t)-int(5*second):]
	o.NeedsOperator = !slices.ContainsFunc(end, func(s state) bool { return s != requestsFail })
	return o
}

// median returns the run in the middle by the time lost. Of two such runs, it returns the worse one.
func median(runs []outcome) outcome {
	sorted := slices.SortedFunc(slices.Values(runs), func(a, b outcome) int { return cmp.Compare(a.Lost, b.Lost) })
	middle := sorted[len(sorted)/2]
	middle.Worst = sorted[len(sorted)-1].Lost
	return middle
}

// String returns a cell of the table.
func (o outcome) String() string {
	if o.NeedsOperator {
		return o.Lost.String() + " †"
	}
	return o.Lost.String()
}
