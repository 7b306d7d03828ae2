package health

import (
	"strings"
	"testing"

	"haven/cluster/api"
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
		for _, n := range strings.Fields(c.voters) {
			a.status.Nodes = append(a.status.Nodes, api.NodeStatus{Name: n, Voter: true})
		}
		if list, ok := strings.CutPrefix(c.heard, "-"); ok {
			a.status.Unreachable, c.heard = strings.Split(list, ", "), "n2 w1" // the links are still up
		}
		for _, n := range strings.Fields(c.heard) {
			a.links = append(a.links, Link{Peer: n, Link: 0}, Link{Peer: n, Link: 1, Up: true})
		}
		if _, got := a.quorumAdvice(); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s, heard %q: %q, want %q", c.voters, c.heard, got, c.want)
		}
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
