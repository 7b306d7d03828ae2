package main

import (
	"fmt"
	"slices"
	"strconv"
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

// outages says for each tick of a window whether the client was without service.
type outages []bool

// timeline has the outages of the client's two kinds of connections.
type timeline struct {
	requests   outages // the latest new request was not answered in time
	connection outages // the open connection is silent
}

// timeline judges each tick of a window. A gap between two events counts as a whole, if it is longer than patience.
func (o observations) timeline(begin time.Time, window time.Duration) timeline {
	requests := slices.SortedFunc(slices.Values(o.requests), func(a, b request) int { return a.sent.Compare(b.sent) })
	// The client watches for that long after the window. A connection that has no event by then is still silent.
	events := append(slices.Clone(o.events), begin.Add(window+patience))
	var t timeline
	for i := range window / tick {
		now := begin.Add(i * tick)
		nextRequest, _ := slices.BinarySearchFunc(requests, now, func(r request, t time.Time) int { return r.sent.Compare(t) })
		nextEvent, _ := slices.BinarySearchFunc(events, now, time.Time.Compare)
		t.requests = append(t.requests, nextRequest == 0 || !requests[nextRequest-1].answered)
		t.connection = append(t.connection, nextEvent == 0 || events[nextEvent].Sub(events[nextEvent-1]) > patience)
	}
	return t
}

func (t timeline) outcome() outcome {
	end := t.requests[len(t.requests)-int(5*second):]
	return outcome{
		Requests: t.requests.total(), Connection: t.connection.total(),
		IsStillDown: !slices.Contains(end, false),
	}
}

func (o outages) total() ticks {
	var total ticks
	for _, failed := range o {
		if failed {
			total++
		}
	}
	return total
}

// String gives the total and lists the periods, in seconds from the beginning of the window.
func (o outages) String() string {
	const maxPeriods = 8
	var periods []string
	for from := 0; from < len(o); from++ {
		if !o[from] {
			continue
		}
		if len(periods) == maxPeriods {
			periods = append(periods, "…")
			break
		}
		to := from
		for to < len(o) && o[to] {
			to++
		}
		periods = append(periods, fmt.Sprintf("%s-%s", ticks(from), ticks(to)))
		from = to
	}
	return fmt.Sprintf("%s [%s]", o.total(), strings.Join(periods, " "))
}

// ticks is a time in ticks. It is printed in seconds.
type ticks int

func (t ticks) String() string { return fmt.Sprintf("%.1f", (time.Duration(t) * tick).Seconds()) }

func (t ticks) wholeSeconds() string { return strconv.Itoa(int((t + second/2) / second)) }

const second = ticks(time.Second / tick)

// downtime has the two figures of the benchmark. They overlap in time, so their sum means nothing.
type downtime struct {
	Requests   ticks `json:"requests"`   // new requests failed
	Connection ticks `json:"connection"` // the open connection was silent
}

// fullOutage returns the least downtime of a period in which no node serves. A request from the end of the period can
// still be answered in time.
func fullOutage(t ticks) downtime { return downtime{Requests: t - ticks(patience/tick), Connection: t} }

func (d downtime) plus(other downtime) downtime {
	return downtime{Requests: d.Requests + other.Requests, Connection: d.Connection + other.Connection}
}

func (d downtime) minus(other downtime) downtime {
	return downtime{Requests: d.Requests - other.Requests, Connection: d.Connection - other.Connection}
}

// figure selects one of the two times of a downtime.
type figure func(downtime) ticks

func failedRequests(d downtime) ticks { return d.Requests }

func silentConnection(d downtime) ticks { return d.Connection }

// outcome is the result of one setup in one run of an incident.
type outcome struct {
	downtime
	// IsStillDown means that no new request was answered in the last five seconds of the window.
	IsStillDown bool `json:"still_down,omitempty"`
}

// median returns the median of each figure, which is the worse value if two are in the middle. The service counts as
// still down if it was in any run.
func median(runs []outcome) outcome {
	middle := func(of figure) ticks {
		var values []ticks
		for _, run := range runs {
			values = append(values, of(run.downtime))
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	return outcome{
		Requests: middle(failedRequests), Connection: middle(silentConnection),
		IsStillDown: slices.ContainsFunc(runs, func(o outcome) bool { return o.IsStillDown }),
	}
}
