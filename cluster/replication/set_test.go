package replication

import (
	"slices"
	"strings"
	"testing"
)

func set(waitFor, inSync string) Set {
	return Set{WaitFor: strings.Fields(waitFor), InSync: strings.Fields(inSync)}
}

func TestCurrentNeedsBothLists(t *testing.T) {
	for _, c := range []struct {
		name string
		set  Set
		want bool
	}{
		{"commits wait for a replica in sync", set("b", "b"), true},
		{"a replica that is joining lacks earlier writes", set("b", ""), false},
		{"a replica that is leaving lacks later writes", set("c", "b c"), false},
	} {
		if got := c.set.Current("b"); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestNext(t *testing.T) {
	lags := func(n string) Replica { return Replica{Node: n} }
	keepsUp := func(n string) Replica { return Replica{Node: n, KeepsUp: true} }
	caughtUp := func(n string) Replica { return Replica{Node: n, KeepsUp: true, CaughtUp: true} }
	for _, c := range []struct {
		name     string
		from     Set
		replicas []Replica
		unable   string
		strict   bool
		want     Set
	}{
		{name: "commits wait for a new replica before it counts", replicas: []Replica{caughtUp("b")}, want: set("b", "")},
		{name: "it has not caught up", from: set("b", ""), replicas: []Replica{keepsUp("b")}, want: set("b", "")},
		{name: "it has", from: set("b", ""), replicas: []Replica{caughtUp("b")}, want: set("b", "b")},
		{name: "the last replica is lost", from: set("b", "b"), want: Set{}},
		{name: "it lags", from: set("b", "b"), replicas: []Replica{lags("b")}, want: Set{}},
		{name: "strict commits wait on", from: set("b", "b"), strict: true, want: set("b", "b")},
		{name: "a second replica may get the next write alone", from: set("b", "b"), replicas: []Replica{keepsUp("c"), caughtUp("b")}, want: set("b c", "b c")},
		{name: "a lost replica may have a write alone", from: set("b c", "b c"), replicas: []Replica{caughtUp("b")}, want: set("b", "b c")},
		{name: "until the other has caught up", from: set("b", "b c"), replicas: []Replica{caughtUp("b")}, want: set("b", "b")},
		{name: "one replica replaces another", from: set("b", "b"), replicas: []Replica{caughtUp("c")}, want: set("c", "b c")},
		{name: "only an awaited one counts", from: set("b", "b c"), replicas: []Replica{keepsUp("b"), caughtUp("c")}, unable: "c", want: set("b", "b c")},
		{name: "one that cannot take over is left out", from: set("b c", "b c"), replicas: []Replica{keepsUp("b"), keepsUp("c")},
			unable: "c", want: set("b", "b c")},
		{name: "unless it is the last", from: set("b", "b"), replicas: []Replica{caughtUp("b")}, unable: "b", want: set("b", "b")},
	} {
		got := c.from.Next(c.replicas, func(n string) bool { return n != c.unable }, c.strict)
		if !got.Equal(c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
		// The server has the old WaitFor until it learns of the new one.
		outside := func(n string) bool { return !slices.Contains(got.InSync, n) }
		if !got.Alone() && (len(got.WaitFor) == 0 || len(c.from.WaitFor) == 0 || slices.ContainsFunc(slices.Concat(c.from.WaitFor, got.WaitFor), outside)) {
			t.Errorf("%s: from %v to %v, a write can be acknowledged that no replica in sync has", c.name, c.from, got)
		}
	}
}
