package replication

import (
	"strings"
	"testing"
)

type offsets map[string]uint64

// election has a as its former primary.
func election(inSync string, positions offsets) *Election {
	e := &Election{Primary: On("a"), Identity: "x", InSync: strings.Fields(inSync), Answers: map[string]Report{}}
	for node, offset := range positions {
		e.Answers[node] = Report{Identity: "x", Position: Position{Known: true, Offset: offset}}
	}
	return e
}

func TestObjection(t *testing.T) {
	for _, c := range []struct {
		name, inSync string
		positions    offsets
		lossless     bool
		node         string
		want         Ineligibility
		other        string
	}{
		{name: "the only replica in sync", inSync: "b", positions: offsets{"b": 5}, node: "b"},
		{name: "what the primary has more was never acknowledged", inSync: "b", positions: offsets{"a": 6, "b": 5}, node: "b"},
		{name: "unless it may have been", inSync: "b", positions: offsets{"a": 6, "b": 5}, lossless: true, node: "b", want: Behind, other: "a"},
		{name: "a lone primary", positions: offsets{"a": 5}, node: "a"},
		{name: "a position of another history", positions: offsets{"a": 5, "b": 9}, node: "b", want: NotInSync, other: "a"},
		{name: "no position", inSync: "b", positions: offsets{"a": 5}, node: "b", want: NoPosition},
		{name: "the primary needs no replica", inSync: "b", positions: offsets{"a": 5}, node: "a"},
		{name: "the higher of two", inSync: "b c", positions: offsets{"b": 5, "c": 6}, node: "c"},
		{name: "the lower of two", inSync: "b c", positions: offsets{"b": 5, "c": 6}, node: "b", want: Behind, other: "c"},
		{name: "one of two is missing", inSync: "b c", positions: offsets{"b": 5}, node: "b", want: Uncompared, other: "c"},
		{name: "a missing primary is not at position 0", inSync: "b c", positions: offsets{"b": 0}, node: "b", want: Uncompared, other: "c"},
		{name: "the primary stands in for it", inSync: "b c", positions: offsets{"a": 5, "b": 5}, node: "b"},
		{name: "a primary that has lost writes", inSync: "b", positions: offsets{"a": 4, "b": 5}, node: "a", want: Behind, other: "b"},
		{name: "it stands in for nobody", inSync: "b c", positions: offsets{"a": 4, "b": 5}, node: "b", want: Uncompared, other: "c"},
	} {
		e := election(c.inSync, c.positions)
		e.Lossless = c.lossless
		if why, other := e.WhyIneligible(c.node); why != c.want || other != c.other {
			t.Errorf("%s: got %d %q, want %d %q", c.name, why, other, c.want, c.other)
		}
	}
}

func TestAsynchronousWaitsForNoReplicaIfThePrimaryHasLess(t *testing.T) {
	e := election("b c", offsets{"a": 4, "b": 5})
	e.Asynchronous = true
	for node, want := range map[string]Ineligibility{"a": Behind, "b": 0, "c": NoPosition} {
		if why, _ := e.WhyIneligible(node); why != want {
			t.Errorf("%s: got %d, want %d", node, why, want)
		}
	}
	delete(e.Answers, "a")
	if why, _ := e.WhyIneligible("b"); why != Uncompared {
		t.Errorf("without the primary: got %d", why)
	}
}

func TestAsynchronousWaitsForAllReplicasIfThePrimaryHasMore(t *testing.T) {
	e := election("b c", offsets{"a": 6, "b": 5})
	e.Asynchronous = true
	if why, other := e.WhyIneligible("b"); why != Uncompared || other != "c" {
		t.Errorf("got %d %q, although c may lose less than b", why, other)
	}
}

func TestAnotherDatabaseHasNoPosition(t *testing.T) {
	e := election("b c", offsets{"b": 5})
	e.Answers["c"] = Report{Identity: "y", Position: Position{Known: true}}
	for node, want := range map[string]Ineligibility{"b": Uncompared, "c": OtherDatabase} {
		if why, _ := e.WhyIneligible(node); why != want {
			t.Errorf("%s: got %d, want %d", node, why, want)
		}
	}
}

func TestAfter(t *testing.T) {
	for _, c := range []struct {
		name, winner string
		positions    offsets
		want         Set
	}{
		{"all are equal", "b", offsets{"a": 5, "b": 5, "c": 5, "d": 5}, set("a c", "a c")},
		{"one has more, and one less", "b", offsets{"a": 6, "b": 5, "c": 4}, Set{}},
		{"the winner was forced", "d", offsets{"a": 5, "b": 5, "c": 5, "d": 5}, Set{}},
	} {
		if got := election("b c", c.positions).After(c.winner); !got.Equal(c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
