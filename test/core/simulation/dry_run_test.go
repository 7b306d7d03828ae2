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
	"haven/test/core/promises/draw"
)

var dryRunSeeds = flag.Uint64("dry-run", 20, "how many clusters TestDryRunHolds tries")

// TestDryRunHolds gives random commands to random clusters at rest, each after its dry run. The dry run must change
// nothing, and the command must then be refused in the same way, or start, stop and move exactly the predicted groups.
func TestDryRunHolds(t *testing.T) {
	compared := 0
	for seed := range *dryRunSeeds {
		script := append(draw.Cluster(seed), "boot all", "run 60s")
		w := Run(script, Options{Codec: 16})
		random := rand.New(rand.NewPCG(seed, 101))
		for range 6 {
			s := w.quorateStatus()
			if w.violation != nil || s == nil {
				break
			}
			o := drawCommand(w, random)
			script = append(script, fmt.Sprintf("order %s %s %s %s", s.Coordinator, o.Verb, o.Group, o.Node))
			changes, wrong := predictAndRequest(w, *s, o)
			compared += changes
			if wrong != "" {
				t.Errorf("seed %d: %s\n%s", seed, wrong, strings.Join(script, "\n"))
				break
			}
			if o.Verb == api.RequestFence {
				break // the node may boot again at any time
			}
		}
	}
	if compared < int(*dryRunSeeds) {
		t.Errorf("only %d changes were predicted for %d clusters", compared, *dryRunSeeds)
	}
}

// drawCommand draws a command about a group of the cluster, or about one of its nodes.
func drawCommand(w *World, random *rand.Rand) api.Request {
	g := pick(random, w.file.Groups...)
	node := pick(random, g.Nodes...)
	return pick(random,
		api.Request{Verb: api.RequestStop, Group: g.Name}, api.Request{Verb: api.RequestStart, Group: g.Name},
		api.Request{Verb: api.RequestRestart, Group: g.Name}, api.Request{Verb: api.RequestCleanup, Group: g.Name},
		api.Request{Verb: api.RequestMove, Group: g.Name}, api.Request{Verb: api.RequestMove, Group: g.Name, Node: node},
		api.Request{Verb: api.RequestBan, Group: g.Name}, api.Request{Verb: api.RequestClear, Group: g.Name},
		api.Request{Verb: api.RequestUnmanage, Group: g.Name}, api.Request{Verb: api.RequestManage, Group: g.Name},
		api.Request{Verb: api.RequestStandby, Node: node}, api.Request{Verb: api.RequestOnline, Node: node},
		api.Request{Verb: api.RequestStandby, Node: node}, api.Request{Verb: api.RequestOnline, Node: node},
		api.Request{Verb: api.RequestMaintenance, Node: node}, api.Request{Verb: api.RequestReady, Node: node},
		api.Request{Verb: api.RequestFence, Node: node})
}

// predictAndRequest gives a request after its dry run. It returns the number of predicted changes, and how the
// prediction was wrong, or "".
func predictAndRequest(w *World, before api.Status, req api.Request) (changes int, wrong string) {
	at := w.byName[before.Coordinator]
	asked, ok := askDryRun(w, at, req)
	if !ok {
		// The log also gets the nodes' marks, once a minute. A dry run that writes to the log would do so again.
		w.Run(5 * time.Second)
		asked, ok = askDryRun(w, at, req)
	}
	if !ok {
		return 0, "the dry run was not answered in time, or has changed the cluster state"
	}
	given := w.request(at, req)
	grants := firstGrants(w, before, req)
	if given.answered && given.result.Code != asked.result.Code {
		return 0, fmt.Sprintf("the dry run answered %q, and the command %q", asked.result.Text, given.result.Text)
	}

	for _, g := range before.Groups {
		want, text := unchanged, "no change"
		for _, x := range asked.result.Changes {
			if x.Group == g.Name {
				want, text = expectedGrant(x), x.Text
			}
		}
		losesPrimary := g.Database != nil && req.Verb == api.RequestFence && req.Node == g.Owner
		if losesPrimary && w.byName[want] != nil && w.byName[grants[g.Name]] != nil {
			continue // nobody can predict which replica receives the last write
		}
		if got := grants[g.Name]; got != want && want != unknown {
			return 0, fmt.Sprintf("predicted for %s: %s; but its next owner is %q", g.Name, text, got)
		}
	}
	w.Run(2 * time.Minute) // for delayed failbacks
	return len(asked.result.Changes), ""
}

// What happens to a group, if that is not a grant to a node.
const (
	unchanged = "unchanged"
	stopped   = "nobody"
	unknown   = "unknown"
)

// expectedGrant returns the next owner of a group according to a prediction.
func expectedGrant(x api.Transition) string {
	switch {
	case x.After != nil, x.What == api.TransitionWait:
		return unknown // it depends on the time
	case x.Deferred, x.What == api.TransitionNowhere, x.What == api.TransitionStay:
		return unchanged
	case x.What == api.TransitionStop:
		return stopped
	}
	return x.To
}

// firstGrants runs the cluster for a while, and returns the first new owner of each group. Later ones are the
// work of delays that a dry run does not look beyond.
func firstGrants(w *World, before api.Status, req api.Request) map[string]string {
	grants := map[string]string{}
	for _, g := range before.Groups {
		grants[g.Name] = unchanged
	}
	for range 600 {
		w.Run(50 * time.Millisecond)
		s := w.quorateStatus()
		if s == nil {
			continue
		}
		for i, g := range s.Groups {
			was := before.Groups[i]
			fencedOwner := req.Verb == api.RequestFence && g.Owner == req.Node && g.Grant == was.Grant
			switch {
			case grants[g.Name] != unchanged && grants[g.Name] != stopped:
			case g.Grant != was.Grant && g.Owner != "":
				grants[g.Name] = g.Owner
			case g.Grant != was.Grant, fencedOwner && g.State != api.GroupRunning:
				grants[g.Name] = stopped
			}
		}
		fenced := func(n api.NodeStatus) bool { return n.Name == req.Node && n.Fenced }
		if req.Verb == api.RequestFence && slices.ContainsFunc(s.Nodes, fenced) {
			w.perform("crash " + req.Node) // keep it off
		}
	}
	return grants
}

// askDryRun asks for the dry run of a request. ok is false unless it is answered in time, with an unchanged log.
func askDryRun(w *World, at *node, req api.Request) (asked *issuedRequest, ok bool) {
	index := w.quorateStatus().Index
	asked = w.request(at, api.DryRunOf(req))
	w.Run(time.Millisecond)
	if req.Verb == api.RequestReady || req.Verb == api.RequestManage {
		// These dry runs first ask all nodes, because a daemon that has just stopped does not count as silent yet.
		for deadline := w.now + 3*time.Second; !asked.answered && w.now < deadline; {
			w.Run(10 * time.Millisecond)
		}
	}
	after := w.quorateStatus()
	return asked, after != nil && asked.answered && after.Index == index
}
