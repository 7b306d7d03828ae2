package simulation

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/config"
	"haven/test/core/promises/draw"
)

var whatIfSeeds = flag.Uint64("what-if", 40, "how many clusters TestWhatIfHolds tries")

// TestWhatIfHolds brings a random cluster into a random state, asks what would happen without one of
// its nodes, and cuts that node's power. Each group must then do what was predicted, in the time named.
func TestWhatIfHolds(t *testing.T) {
	for seed := range *whatIfSeeds {
		script := append(draw.Cluster(seed), "boot all", "run 30s")
		w := Run(script, Options{Codec: 16})
		random := rand.New(rand.NewPCG(seed, 100))
		for _, line := range disturbances(w, random) {
			script = append(script, line)
			w.perform(line)
		}
		if wrong := predictAndCut(w, pick(random, w.nodes...)); wrong != "" {
			t.Errorf("seed %d: %s\n%s", seed, wrong, strings.Join(script, "\n"))
		}
	}
}

// TestWhatIfKnowsTheEarliestFailover cuts the coordinator's power just before a heartbeat. The wait for its lease begins
// with the election, which then comes soonest.
func TestWhatIfKnowsTheEarliestFailover(t *testing.T) {
	w := NewWorld(Options{Codec: 16})
	for _, line := range []string{"cluster nodes=n1,n2,n3 profile=normal", `group web "n1 10.0.0.100" requires=quorum`, "boot all", "run 10s"} {
		w.perform(line)
	}
	if wrong := predictAndCut(w, w.byName["n1"]); wrong != "" {
		t.Error(wrong)
	}
}

// disturbances draws commands that change where groups may run, and then let the cluster come to rest.
func disturbances(w *World, random *rand.Rand) (lines []string) {
	for range random.IntN(3) {
		g := pick(random, w.file.Groups...)
		n, key := pick(random, g.Nodes...), g.Name+"/"+g.Resources[0].Name
		lines = append(lines, strings.Split(strings.NewReplacer("NODE", n, "GROUP", g.Name, "KEY", key).Replace(pick(random,
			"order NODE ban GROUP NODE", "order NODE standby NODE", "order NODE move GROUP NODE", "order NODE maintenance NODE",
			"order NODE unmanage GROUP", "leave NODE", "leave NODE;run 2m", "crash NODE;run 2m", "ping NODE down",
			"fail NODE KEY start;order NODE restart GROUP;run 10s;repair NODE", "fail NODE KEY start;order NODE restart GROUP;run 10s;repair NODE",
		))+";run 20s", ";")...)
	}
	return lines
}

// predictAndCut returns how the prediction for the loss of a node was wrong, or "".
func predictAndCut(w *World, lost *node) string {
	s := w.quorateStatus()
	if w.violation != nil || s == nil || !lost.responsive() {
		return ""
	}
	asked := w.request(w.byName[s.Coordinator], api.Request{Verb: api.RequestWhatIf, Node: lost.name})
	w.Run(time.Millisecond)
	changes := slices.DeleteFunc(asked.result.Changes, func(x api.Transition) bool {
		def, _ := w.file.Group(x.Group)
		return x.From == "" || !w.byName[x.From].runs(&def)
	})
	_ = lost.crash()
	cut, horizon := w.now, 4*w.file.Deadtime+30*time.Second
	for _, x := range changes {
		horizon = max(horizon, x.Within)
		if g := s.Groups[slices.IndexFunc(s.Groups, func(g api.GroupStatus) bool { return g.Name == x.Group })]; g.Stranded == "" &&
			g.State == api.GroupRunning && (x.What == api.TransitionStop || x.What == api.TransitionWait) {
			return "the status does not say that " + x.Text
		}
	}
	// A fence device may switch the node on again. That is no part of the prediction.
	for len(changes) > 0 && w.now-cut <= horizon && !lost.powered && w.violation == nil {
		w.Run(20 * time.Millisecond)
		for i := 0; i < len(changes); i++ {
			done, wrong := follows(w, changes[i], w.now-cut, w.now-cut > horizon)
			if wrong != "" {
				return fmt.Sprintf("without %s, %s; but %s after %v", lost.name, changes[i].Text, wrong, w.now-cut)
			} else if done {
				changes = slices.Delete(changes, i, i+1)
				i--
			}
		}
	}
	return ""
}

// follows compares a group with its prediction, some time after the power cut.
func follows(w *World, x api.Transition, after time.Duration, last bool) (done bool, wrong string) {
	def, _ := w.file.Group(x.Group)
	runs, begun := "", false
	for _, n := range w.nodes {
		if n.runs(&def) {
			runs = n.name
		}
		begun = begun || n.name == x.To && (n.runs(&def) || n.busyWith(&def) || n.byKey[def.Name+"/"+def.Resources[0].Name] != nil &&
			n.byKey[def.Name+"/"+def.Resources[0].Name].present())
	}
	if db := w.databaseIn(&def); db != nil && x.To != "" {
		// The failover of a database begins with an election, which takes as long as its servers need to answer.
		begun = begun || db.serverOn(w.byName[x.To]).agent.task.Duty != replication.Follow
	}
	switch {
	case x.What == api.TransitionStay && runs != x.From,
		(x.What == api.TransitionStop || x.What == api.TransitionWait) && last && runs != "",
		x.What == api.TransitionMove && x.After != nil && runs != "" && (runs != x.To || after < x.After.Min):
		return true, fmt.Sprintf("it runs on %q", runs)
	case x.After == nil || x.After.Operator:
		return false, ""
	case after > x.Within && runs != x.To, after > x.After.Max+x.After.Fencing+20*time.Millisecond && !begun:
		return true, "it does not run there"
	}
	return x.What == api.TransitionMove && runs == x.To, ""
}

// busyWith reports whether a resource of the group is starting or stopping on the node.
func (n *node) busyWith(def *config.Group) bool {
	return slices.ContainsFunc(n.resources, func(p *resource) bool {
		return p.group == def.Name && (p.stuck != nil || p.op != nil)
	})
}
