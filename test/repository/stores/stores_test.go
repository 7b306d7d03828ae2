package stores

import (
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/test/repository/pinned"
)

// Each member knows what decisions.txt has decided, also at its second start, which reads what the first has migrated.
func TestPinnedStores(t *testing.T) {
	for _, folder := range pinned.Files(t, "") {
		for _, name := range []string{"n1-log", "n1-snapshot", "w1-log", "w1-snapshot"} {
			t.Run(filepath.Base(folder)+"/"+name, func(t *testing.T) {
				host, stage, _ := strings.Cut(name, "-")
				dir := unpack(t, filepath.Join(folder, name+".tar.gz"))
				for range 2 {
					m := start(t, dir)
					checkStage(t, m, stage)
					checkMembers(t, m, host)
					checkHistory(t, m)
					if host == "n1" { // a witness keeps the rest sealed
						checkOverrides(t, m.status)
						checkGroups(t, m.status)
						checkConfigVersions(t, m)
					}
				}
			})
		}
	}
}

func expect[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// checkStage checks that the sample has the decisions where its name says.
func checkStage(t *testing.T, m member, stage string) {
	firstRequest := slices.IndexFunc(m.history, func(n api.Notice) bool { return n.Kind == api.NoticeRequest })
	if firstRequest < 0 || len(m.stored.Entries) == 0 {
		t.Fatalf("the store has %d entries, and its history is %+v", len(m.stored.Entries), m.history)
	}
	inLog := m.stored.Entries[0].Index <= m.history[firstRequest].Index
	expect(t, "the log has the decisions", inLog, stage == "log")
}

func checkMembers(t *testing.T, m member, host string) {
	expect(t, "cluster", m.status.Cluster, "office")
	expect(t, "node", m.status.Node, host)
	expect(t, "deadtime in milliseconds", m.status.Deadtime, 5000)

	type role struct{ voter, witness, standby bool }
	roles := map[string]role{}
	for _, n := range m.status.Nodes {
		roles[n.Name] = role{voter: n.Voter, witness: n.Witness, standby: n.Standby}
	}
	expect(t, "members", roles, map[string]role{
		"n1": {voter: true},
		"n2": {voter: true, standby: true},
		"w1": {voter: true, witness: true},
	})
}

// checkHistory compares the history that results from the store with what the old daemon has written into its history
// file at the time. The wording may differ.
func checkHistory(t *testing.T, m member) {
	decisions := func(notices []api.Notice) (lines []string) {
		for _, n := range notices {
			if n.Index != 0 {
				lines = append(lines, fmt.Sprintln(n.Index, n.Timestamp, n.Kind, n.Verb, n.Group, n.Resource, n.Node, n.By))
			}
		}
		return lines
	}
	recorded := m.journal
	if m.status.OnWitness() { // it stores its history only when the state of a member changes
		standby := slices.IndexFunc(recorded, func(n api.Notice) bool { return n.Verb == api.RequestStandby })
		last := max(m.history[len(m.history)-1].Index, recorded[max(standby, 0)].Index)
		recorded = slices.DeleteFunc(slices.Clone(recorded), func(n api.Notice) bool { return n.Index > last })
	}
	expect(t, "history", decisions(m.history), decisions(recorded))

	var requests []string
	for _, n := range m.journal {
		if n.Verb != "" {
			requests = append(requests, strings.Join(strings.Fields(fmt.Sprintln(n.Verb, n.Group, n.Node)), " "))
		}
	}
	expect(t, "requests in the history", requests,
		[]string{"config", "config", "stop jobs", "move web n1", "ban mail n2", "unmanage legacy", "drain", "standby n2", "ack"})
}

func checkOverrides(t *testing.T, s *api.Status) {
	expect(t, "overrides", slices.Sorted(maps.Keys(s.Overrides)), []string{"move web", "standby n2", "stop jobs", "unmanage legacy"})
	for key, origin := range s.Overrides {
		expect(t, "author of "+key, origin.By, "root")
	}

	var servers, acknowledgements []string
	for _, o := range s.ServerOverrides {
		servers = append(servers, fmt.Sprintf("%s %s by %s", o.Want, o.Server, o.By))
	}
	expect(t, "real servers", servers, []string{"drain 10.77.1.21:80 by root"})
	for _, a := range s.Acknowledgements {
		acknowledgements = append(acknowledgements, fmt.Sprintf("%s by %s: %s", a.Key, a.By, a.Reason))
	}
	expect(t, "acknowledgements", acknowledgements, []string{"node-offline n2 by root: waiting for a mainboard"})
}

// groupFacts is what the cluster has decided about a group.
type groupFacts struct {
	owner, moved       string
	stopped, unmanaged bool
	bans, failures     []string
	primary            string
	inSync             []string // the servers that may be promoted
}

func factsOf(g api.GroupStatus) groupFacts {
	facts := groupFacts{owner: g.Owner, moved: g.Moved, stopped: !g.Wanted, unmanaged: g.Unmanaged}
	for _, ban := range g.Bans {
		facts.bans = append(facts.bans, ban.Node)
	}
	for _, f := range g.Failures {
		facts.failures = append(facts.failures, fmt.Sprintf("%s of %s on %s: %d", f.Action, f.Resource, f.Node, f.Count))
	}
	if g.Database != nil {
		facts.primary = g.Database.Primary
		for _, server := range g.Database.Servers {
			if server.InSync {
				facts.inSync = append(facts.inSync, server.Node)
			}
		}
	}
	return facts
}

func checkGroups(t *testing.T, s *api.Status) {
	want := map[string]groupFacts{
		"db":       {owner: "n1", primary: "n1"}, // n2 was in sync before its power cut
		"web":      {owner: "n1", moved: "n1"},
		"mail":     {owner: "n1", bans: []string{"n2"}},
		"jobs":     {stopped: true},
		"legacy":   {owner: "n1", unmanaged: true},
		"cache":    {owner: "n1", failures: []string{"monitor of cache on n1: 1"}},
		"director": {},
	}
	expect(t, "number of groups", len(s.Groups), len(want))
	for _, g := range s.Groups {
		expect(t, "group "+g.Name, factsOf(g), want[g.Name])
	}
}

func checkConfigVersions(t *testing.T, m member) {
	var versions []string
	for _, v := range m.versions {
		setting := ""
		for line := range strings.Lines(v.Text) {
			if strings.HasPrefix(line, "failback_delay") || strings.HasPrefix(line, "deadtime") {
				setting += line
			}
		}
		versions = append(versions, fmt.Sprintf("%d: %s", v.Number, setting))
	}
	expect(t, "versions of the configuration", versions, []string{
		"1: deadtime = \"5s\"\n",
		"2: deadtime = \"5s\"\nfailback_delay = \"41s\"\n",
		"3: deadtime = \"5s\"\nfailback_delay = \"42s\"\n",
	})
	expect(t, "active version", m.status.LastChange.Number, 3)
	expect(t, "active failback_delay", m.config.FailbackDelay, 42*time.Second)
}
