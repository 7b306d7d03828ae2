package health

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/problem"
)

// The advice names the missing nodes, and how many of them are needed for quorum.
func TestQuorumFix(t *testing.T) {
	for _, c := range []struct {
		voters, heard string // heard: peers with a link up; after "-", peers the core does not hear
		want          string
	}{
		{"n1 n2 w1", "-n2, w1", "bring n2 or w1 back online"},
		{"n1 n2 w1", "-w1", "wait a moment"},
		{"n1 n2 w1", "", "bring n2 or w1 back online"},
		{"n1 n2", "", `bring n2 back online; groups then start automatically
check power and network: haven link
on n2: systemctl start havend
last resort, only if n2 is powered off and cannot return:
force quorum (recent changes may be lost): haven node confirm-fenced n2`},
		{"n1 n2 n3 n4 n5", "", "bring 2 of n2, n3, n4 and n5 back online"},
		{"n1 n2 n3 n4 n5", "n2", "bring n3, n4 or n5 back online"},
		{"n1 n2 n3", "n2", "wait a moment"},
	} {
		a := &assessment{status: api.Status{Node: "n1"}}
		for n := range strings.FieldsSeq(c.voters) {
			a.status.Nodes = append(a.status.Nodes, api.NodeStatus{Name: n, Voter: true})
		}
		if list, ok := strings.CutPrefix(c.heard, "-"); ok {
			a.status.Unreachable, c.heard = strings.Split(list, ", "), "n2 w1" // the links are still up
		}
		for n := range strings.FieldsSeq(c.heard) {
			a.links = append(a.links, Link{Peer: n, Link: 0}, Link{Peer: n, Link: 1, Up: true})
		}
		if _, got := a.quorumAdvice(); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s, heard %q: %q, want %q", c.voters, c.heard, got, c.want)
		}
	}
}

// A node that has lost its only address names that as the cause, and blames no other node.
func TestQuorumLossForLackOfTheOwnAddress(t *testing.T) {
	missing := problem.Problem{Code: api.ProblemAddressMissing, Level: problem.Warn, Part: "10.0.0.11"}
	s := api.Status{Node: "n1", Index: 5, Unreachable: []string{"n2", "w1"}, Lost: []string{"n2", "w1"}, Nodes: []api.NodeStatus{
		{Name: "n1", Voter: true, Problems: []problem.Problem{missing}}, {Name: "n2", Voter: true}, {Name: "w1", Voter: true},
	}}
	links := []Link{{Peer: "n2", Local: "10.0.0.11", DownReason: "silence"}, {Peer: "w1", Local: "10.0.0.11", DownReason: "silence"}}
	first := Assess(s, links).Problems[0]
	if !strings.Contains(first.Cause, "own address 10.0.0.11") || !strings.HasPrefix(first.Fix, "restore that address on n1") {
		t.Errorf("the own address is not named: %+v", first)
	}
	if strings.Contains(first.Fix, "confirm-fenced") {
		t.Errorf("it advises to force quorum: %s", first.Fix)
	}

	links = append(links, Link{Peer: "n2", Link: 1, Local: "10.0.1.11", DownReason: "silence"})
	if first := Assess(s, links).Problems[0]; !strings.Contains(first.Fix, "confirm-fenced") {
		t.Errorf("with a second address, the other nodes may really be lost: %s", first.Fix)
	}
}

// A node without quorum says why it keeps its groups, and only if a voter was absent.
func TestWhyKept(t *testing.T) {
	if got := whyKept(api.Status{Node: "n1"}); got != "" {
		t.Errorf("no voter is absent: %q", got)
	}
	got := whyKept(api.Status{Node: "n1", Absent: []string{"n2", "w1"}})
	if want := "quorum was lost with n2 and w1 offline"; !strings.Contains(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
