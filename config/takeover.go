package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// TakeoverTime is how long a group's takeover takes when its owner fails. To
// every time the start of the group comes on top.
type TakeoverTime struct {
	Group    string   `json:"group"`
	Requires Requires `json:"requires"`
	PowerCut Wait     `json:"power_cut"` // the owner is dead
	CutOff   Wait     `json:"cut_off"`   // the owner lives, and the network between it and the others is cut

	// Overlap is how long the group may run on both sides after the owner was cut
	// off, the longest orderly stop included; zero: not at all.
	Overlap time.Duration `json:"overlap,omitempty"`
	// Stop is that stop, by its timeouts. Most take a moment.
	Stop time.Duration `json:"stop,omitempty"`
	// Endless says that it may, for as long as the network is cut.
	Endless bool `json:"endless,omitempty"`
}

// Wait is the time from a failure until the group may start elsewhere.
type Wait struct {
	Least time.Duration `json:"least,omitempty"`
	Most  time.Duration `json:"most,omitempty"`
	// Shot is the longest that one try at the owner's fence devices can take, on
	// top; most answer within seconds. Zero: nothing is shot.
	Shot time.Duration `json:"shot,omitempty"`
	// Watchdog says that the driver's own timeout comes on top: none is configured.
	Watchdog bool `json:"watchdog,omitempty"`
	// Armed says that it ends only if the owner has armed a watchdog: none is
	// required.
	Armed bool `json:"armed,omitempty"`
	// Operator says that it ends only with the word of an operator.
	Operator bool   `json:"operator,omitempty"`
	Never    string `json:"never,omitempty"` // why there is no takeover; empty: there is one
}

// Slack is E of docs/design.md where the disks are no slower than usual: a
// commit of the slowest voter's store takes a quarter of it. The cluster
// measures it when it is formed, and counts with more where it has to.
const Slack = 100 * time.Millisecond

// Pace is p of docs/design.md: the time given to a step of an election, and to a busy machine
// before it counts as paused. It is a keepalive, and at least 250 ms where deadtime is eight times that: who
// asks for many life signs has not said that his machines always answer at once.
func Pace(c *Cluster) time.Duration {
	return max(c.Keepalive, min(c.Deadtime/8, 250*time.Millisecond))
}

// Grace is G of docs/design.md: how long a node may go on running its groups
// unheard.
func Grace(c *Cluster) time.Duration { return (c.Deadtime + 3*Pace(c) + Slack) * 101 / 100 }

// DelayLimit is the longest one-way delay d between two nodes with which the
// death of a coordinator stops nobody's groups:
// 2k + 2ρ + 10 ms + 7d + 3F ≤ 3p + E, with ρ = p/4 and F = E/4; and d ≤ ρ, else two stand at once.
func DelayLimit(c *Cluster) time.Duration {
	p := Pace(c)
	return min(p/4, (3*p-2*c.Keepalive-p/2+Slack-10*time.Millisecond-3*Slack/4)/7)
}

// TakeoverTimes says for each group how long a takeover takes. The configuration has
// been completed and settled: before, the stop timeouts are not known.
func TakeoverTimes(c *Cluster) []TakeoverTime {
	var times []TakeoverTime
	for i := range c.Groups {
		g := &c.Groups[i]
		t := TakeoverTime{Group: g.Name, Requires: g.Requires}
		for i, owner := range g.Nodes {
			w := TakeoverFrom(c, g, owner)
			if i == 0 {
				t.PowerCut = w
				continue
			}
			t.PowerCut = t.PowerCut.or(w)
		}
		t.CutOff = t.PowerCut
		t.overlap(c, g)
		times = append(times, t)
	}
	return times
}

// or is the wait of one or another owner.
func (w Wait) or(o Wait) Wait {
	if w.Never != "" || o.Never != "" {
		return Wait{Never: cmp.Or(w.Never, o.Never)}
	}
	return Wait{Least: min(w.Least, o.Least), Most: max(w.Most, o.Most), Shot: max(w.Shot, o.Shot), Watchdog: w.Watchdog || o.Watchdog, Armed: w.Armed || o.Armed, Operator: w.Operator || o.Operator}
}

// TakeoverFrom is how long a takeover takes from one owner, whether it is dead or cut off:
// the others cannot tell.
func TakeoverFrom(c *Cluster, g *Group, owner string) Wait {
	voters := c.Voters()
	switch {
	case len(g.Nodes) < 2:
		return Wait{Never: "it has one node only"}
	case len(voters) == 1 && voters[0] == owner:
		return Wait{Never: fmt.Sprintf("%s alone votes", owner)}
	case len(voters) == 2 && c.TwoNode == StopAlone && slices.Contains(voters, owner):
		return Wait{Never: `two_node = "stop"`}
	}
	// Silence counts from the last answer; where the owner decided, it is followed
	// by an election, and the next node of the file stands p/4 after deadtime.
	election := time.Duration(0)
	if len(voters) > 2 && slices.Contains(voters, owner) {
		election = Pace(c) / 4
	}
	w := Wait{Least: c.Deadtime - c.Keepalive, Most: c.Deadtime + election}
	if c.TwoFence() {
		if slices.Contains(voters, owner) {
			w.Most += 3 * c.FenceDelay
		}
		return w.shot(c, g, owner)
	}
	switch g.Requires {
	case RequiresQuorum:
		return w.lapse(c, g)
	case RequiresFencing:
		return w.shot(c, g, owner)
	}
	return w
}

// shot is the wait for the owner to be fenced.
func (w Wait) shot(c *Cluster, g *Group, owner string) Wait {
	w.Operator = true
	watchdog := false
	for _, d := range c.Devices(owner) {
		switch d.Agent {
		case FenceManual:
		case FenceWatchdog:
			watchdog = true
		default:
			// Every call but the last may fail just in time, and seeing that it is off
			// takes a call too.
			w.Operator, w.Shot = false, w.Shot+time.Duration(d.Retries+2)*d.Timeout
		}
	}
	if !watchdog {
		return w
	}
	w.Operator = false
	l := w.lapse(c, g)
	if w.Shot > 0 {
		l.Least = w.Least // what comes first counts
	}
	l.Shot = 0
	return l
}

// lapse is the wait until the owner has surely lapsed. Where it decided, that
// counts from the election of the next one.
func (w Wait) lapse(c *Cluster, g *Group) Wait {
	over := Grace(c) + g.StopBudget()
	switch {
	case g.AddressesOnly() && g.Requires == RequiresQuorum:
		if c.Deadtime < 2*time.Second {
			over += 3 * time.Second
		}
	case !c.Watchdog.On():
		return Wait{Never: "without a watchdog nobody knows that it has stopped"}
	default:
		// It is fed as long as any stop there may take.
		budget := g.StopBudget()
		for i := range c.Groups {
			budget = max(budget, c.Groups[i].StopBudget())
		}
		over = Grace(c) + budget + c.Watchdog.Timeout
		w.Watchdog, w.Armed = c.Watchdog.Timeout == 0, c.Watchdog.Mode != WatchdogRequired
	}
	w.Least, w.Most = over-c.Keepalive, w.Most+over
	return w
}

// overlap says how long a cut-off owner may run the group beside the new one.
func (t *TakeoverTime) overlap(c *Cluster, g *Group) {
	voters := c.Voters()
	if t.CutOff.Never != "" || g.Requires != RequiresNothing || c.TwoFence() {
		return
	}
	if len(voters) == 2 && c.TwoNode == Takeover || c.NoQuorum == QuorumIgnore {
		t.Endless = true
		return
	}
	t.Stop = g.StopBudget()
	t.Overlap = Grace(c) - t.CutOff.Least + t.Stop
}

// String writes the wait for people: 1.5s to 2.2s.
func (w Wait) String() string {
	switch {
	case w.Never != "":
		return "never: " + w.Never
	case w.Operator:
		return "when an operator confirms it"
	}
	s := short(w.Least) + " to " + short(w.Most)
	if w.Shot > 0 {
		s += fmt.Sprintf(", and the shot (a try ends after %s at most)", short(w.Shot))
	}
	if w.Watchdog {
		s += ", and the watchdog's own timeout"
	}
	if w.Armed {
		s += ", if the owner has armed a watchdog; else never"
	}
	return s
}

// Both says how long both sides may run the group; empty: never.
func (t TakeoverTime) Both() string {
	switch {
	case t.Endless:
		return "both sides run it until the network is mended"
	case t.Overlap > 0:
		return fmt.Sprintf("both sides run it for up to %s, and while the old owner stops it", short(t.Overlap-t.Stop))
	}
	return ""
}

// short rounds to what matters, upwards.
func short(d time.Duration) string {
	unit := 100 * time.Millisecond
	if d < time.Second {
		unit = time.Millisecond
	}
	return Span((d + unit - 1).Truncate(unit))
}

// slowDevices are the fence devices that may take longer than the time by which
// one of two nodes shoots later than the other.
func slowDevices(c *Cluster) []string {
	var slow []string
	for i := range c.Fencing {
		if d := &c.Fencing[i]; d.Agent != FenceManual && c.Deadtime+d.Timeout > c.FenceDelay {
			slow = append(slow, d.Name)
		}
	}
	return slow
}

// Report writes the times of all groups, and what they rest on, for people.
// Without groups there is none.
func Report(c *Cluster) string {
	times := TakeoverTimes(c)
	if len(times) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("when the owner dies or is cut off, its groups start elsewhere after:\n")
	width := 0
	for _, t := range times {
		width = max(width, len([]rune(t.Group)))
	}
	for _, t := range times {
		fmt.Fprintf(&b, "  %-*s  %s\n", width, t.Group, t.CutOff)
		if both := t.Both(); both != "" {
			fmt.Fprintf(&b, "  %-*s  where the network is cut, %s\n", width, "", both)
		}
	}
	if c.TwoFence() {
		fmt.Fprintf(&b, "  fence_delay %s is in it: no time where the other node runs as many groups or more, else twice; and once more where it is not the first in [nodes]\n", Span(c.FenceDelay))
		if slow, limit := slowDevices(c), c.FenceDelay-c.Deadtime; len(slow) > 0 {
			fmt.Fprintf(&b, "  a shot has to be over within %s, fence_delay less deadtime, or both nodes may be switched off; by its timeout it may take longer with %s: the log says how long it took\n", Span(limit), quotedList(slow))
		}
	}
	if last := lastOf(c); last != "" {
		b.WriteString("  " + last)
	}
	fmt.Fprintf(&b, "  this holds with a delay of at most %s from node to node\n", Span(DelayLimit(c).Truncate(time.Millisecond)))
	return b.String()
}
