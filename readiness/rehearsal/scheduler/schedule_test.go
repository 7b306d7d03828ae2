package scheduler

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/internal/process"
	"haven/readiness/rehearsal"
)

// showFifteenGroups configures the groups a to o, each with one service.
func (p *pair) showFifteenGroups() {
	text := "cluster = 'office'\nrehearse = true\n[nodes]\nn1 = ['10.0.0.1']\nn2 = ['10.0.0.2']\n[groups]\n"
	var groups []api.GroupStatus
	for name := 'a'; name <= 'o'; name++ {
		text += fmt.Sprintf("%c = 'n1 exec::/bin/%[1]c'\n", name)
		groups = append(groups, api.GroupStatus{Name: string(name), Owner: "n1", State: api.GroupRunning, Wanted: true})
	}
	p.configure(text)
	p.showGroups(groups...)
}

// slowSandbox works for five seconds. Then the groups a to h wait three minutes for their checks. A group is broken if
// the working directory has a file with the names of the node and the group.
func slowSandbox(ctx context.Context, plan rehearsal.Plan, onIdle func()) (rehearsal.Result, error) {
	fault := plan.Node + plan.Group
	result := rehearsal.Result{Footprint: rehearsal.Footprint{Read: []string{fault}}}
	_, notFound := os.Stat(fault)
	err := process.Pause(ctx, 5*time.Second)
	onIdle()
	switch {
	case notFound == nil:
		result.Failures = []api.RehearsalFailure{parseFailure("exec exited")}
	case plan.Group <= "h":
		result.Failures = []api.RehearsalFailure{parseFailure("exec running 3m")}
		err = process.Pause(ctx, 3*time.Minute)
	}
	return result, err
}

func TestFailingGroupsDelayNoVerdict(t *testing.T) {
	for name, test := range map[string]struct {
		after   time.Duration
		upgrade bool
		groups  []string
	}{
		"from the beginning":     {0, false, []string{"o"}},
		"between two rounds":     {8 * time.Minute, false, []string{"h", "o"}},
		"during routine repeats": {12 * time.Minute, false, []string{"a", "b", "h", "o"}},
		"with an upgrade":        {8 * time.Minute, true, []string{"h", "o"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir()) // a stamp ignores absolute paths below /tmp
			prepare := func(n1, n2 *machine) {
				n1.rehearse = slowSandbox
				n2.rehearse = slowSandbox
			}
			withPair(t, prepare, func(p *pair) {
				p.showFifteenGroups()
				time.Sleep(test.after)
				for _, group := range test.groups {
					if err := os.WriteFile("n2"+group, nil, 0o600); err != nil {
						p.Fatal(err)
					}
				}
				if test.upgrade {
					p.n2.set(func(m *machine) { m.files = "upgraded" })
				}
				time.Sleep(time.Minute)
				var reported []string
				for _, found := range p.n2.get().problems {
					reported = append(reported, found.Group)
				}
				if !slices.Equal(reported, test.groups) {
					p.Errorf("the groups with a problem are %v, want %v", reported, test.groups)
				}
			})
		})
	}
}
