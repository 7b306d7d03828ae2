package coordinator

import (
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

// starting lets a node report the start with the ID "present".
func starting(node string) change {
	return func(f *fixture) {
		reporting(node, func(r *protocol.GroupReport) { r.Start = "present" })(f)
		report := f.peers.report(node, "web")
		f.trackStart(f.peers[node], &report)
	}
}

func probedFor(node, id string) change {
	return reporting(node, func(r *protocol.GroupReport) { r.ProbedFor = id })
}

func permitted(f *fixture) { f.ownersStart(f.web).permitted = true }

func addStorage(name string) change {
	return func(f *fixture) {
		f.web.Spec.Resources = append(slices.Clone(f.web.Spec.Resources), config.Resource{Name: name, Agent: "Filesystem", Exclusive: true})
	}
}

// holdingData gives web storage, which its owner reports as running.
func holdingData(f *fixture) {
	addStorage("disk")(f)
	reportsResource("n2", "disk", api.ResourceRunning)(f)
	probedFor("n2", "present")(f)
}

func TestGate(t *testing.T) {
	probed := probedFor("n3", "present")
	runs := reportsResource("n3", "ip", api.ResourceRunning)
	stopFailed := reportsResource("n3", "ip", api.ResourceStopFailed)
	onlyInDoubt := reporting("n3", func(r *protocol.GroupReport) { r.OnlyInDoubt = true })
	lacksNewestEntry := reporting("n3", func(r *protocol.GroupReport) { r.Index-- })
	lags := func(f *fixture) { f.peers["n3"].logLag.late = true }
	displaced := func(f *fixture) {
		f.web.UnfencedOwner = "n3"
		f.web.MayRunOnNodes = append(f.web.MayRunOnNodes, "n3")
	}
	common := given(requires(config.RequiresFencing), starting("n2"), probedFor("n1", "present"))
	verify(t, common, func(f *fixture) bool { return f.passesGate(f.web, "present") }, []example[bool]{
		{"a start passes when all other nodes have probed for it", true, given(probed)},
		{"an earlier report of a stop is not enough", false, nil},
		{"nor is a probe for an earlier start", false, given(probedFor("n3", "earlier"))},
		{"a permit of an earlier start does not count", false, given(permitted, func(f *fixture) { f.ownersStart(f.web).id = "earlier" })},
		{"a new start replaces the earlier one", true, given(probed, func(f *fixture) { f.ownersStart(f.web).id = "earlier" }, starting("n2"))},
		{"a new start begins without that permit", false, given(permitted, func(f *fixture) { f.ownersStart(f.web).id = "earlier" }, starting("n2"))},
		{"the start of an owner that has not answered waits", false, given(probed, unknown("n2"))},
		{"a node on which the group is active holds up the start", false, given(probed, runs)},
		{"a node that may act on an older entry holds it up", false, given(probed, lacksNewestEntry)},
		{"a standby that does not receive the log only has to probe", true, given(probed, lacksNewestEntry, lags)},
		{"a node that has left the group only has to have stopped it", true, given(func(f *fixture) { f.web.Spec.Nodes = []string{"n1", "n2"} })},
		{
			"such a node is awaited until it answers", false,
			given(func(f *fixture) { f.web.Spec.Nodes, f.web.MayRunOnNodes = []string{"n1", "n2"}, []string{"n2", "n3"} }, unknown("n3")),
		},

		{"a silent node has to be fenced", false, given(probed, silent("n3"))},
		{"a fenced node counts as stopped", true, given(fenced("n3"), markedOut("n3"))},
		{"a node that has left in maintenance does not", false, given(leftInMaintenance("n3"))},
		{"nor does it for a group that requires quorum", false, given(leftInMaintenance("n3"), requires(config.RequiresQuorum))},

		{"the rest of a permitted start does not wait for a silent node", true, given(permitted, silent("n3"))},
		{"nor for probes", true, given(permitted)},
		{"but it waits for a node on which the group is active", false, given(permitted, runs)},

		{"an owner with the data does not wait for a silent node", true, given(holdingData, silent("n3"))},
		{"it has to find the data running for this start", false, given(holdingData, silent("n3"), probedFor("n2", ""))},
		{"it gives the other nodes time to probe", false, given(holdingData)},
		{"it does not wait for probes that hang", true, given(holdingData, surelyAfter(restartPatience))},
		{
			"a node that is still probing has not found the group active", true,
			given(holdingData, reportsResource("n3", "ip", api.ResourceUnknown), surelyAfter(restartPatience)),
		},
		{"it waits for a node on which the group is active", false, given(holdingData, runs, surelyAfter(restartPatience))},
		{"but not for one that only fails to probe", true, given(holdingData, stopFailed, onlyInDoubt, surelyAfter(restartPatience))},
		{"a failed stop of something that was found running holds it up", false, given(holdingData, stopFailed, surelyAfter(restartPatience))},
		{"an owner without data waits for probes that hang", false, given(surelyAfter(restartPatience))},
		{
			"all of the data has to be running", false,
			given(holdingData, addStorage("second"), silent("n3")),
		},

		{"a displaced owner is shut out by the storage", true, given(displaced, runs)},
		{"a displaced owner that has stopped the group is asked again", false, given(func(f *fixture) { f.web.UnfencedOwner = "n3" })},
		{"so is one that is in maintenance", false, given(displaced, func(f *fixture) { f.state.Nodes["n3"].Maintenance = true })},
	})
}

func TestProbeRequests(t *testing.T) {
	askedNodes := func(f *fixture) string {
		f.Effects = nil
		f.requestProbes()
		var nodes []string
		if slices.Contains(f.own.asked, protocol.Start{Group: "web", ID: "present"}) {
			nodes = append(nodes, "n1")
		}
		for _, effect := range f.Effects {
			if send, ok := effect.(protocol.Send); ok && send.Message.ProbeRequest != nil {
				nodes = append(nodes, send.To)
			}
		}
		return strings.Join(nodes, " ")
	}
	verify(t, nil, askedNodes, []example[string]{
		{"nobody is asked while nothing starts", "", nil},
		{"the other nodes of the group are asked", "n1 n3", given(starting("n2"))},
		{"the start of a silent owner does not count", "", given(starting("n2"), silent("n2"))},
		{"nor does the start of a former owner", "", given(starting("n3"))},
		{"nor that of a deleted group", "", given(starting("n2"), func(f *fixture) { delete(f.state.Groups, "web") })},
	})
}

func TestGateOfAFencingPair(t *testing.T) {
	pair := withConfig(func(cfg *config.Cluster) {
		cfg.Nodes = cfg.Nodes[:2]
		cfg.Groups[0].Nodes = []string{"n1", "n2"}
		cfg.TwoNode = config.TwoNodeFence
	})
	verify(t, nil, func(f *fixture) bool { return f.state.IsGated(f.web) }, []example[bool]{
		{"a group without data that requires nothing is not gated", false, nil},
		{"every group of a pair with fencing is", true, given(pair)},
	})
}

func TestProbesBeforeALeave(t *testing.T) {
	verify(t, given(requires(config.RequiresFencing)), func(f *fixture) bool { return f.hasProbedForLeave("n3") }, []example[bool]{
		{"an earlier report of a stop is not enough", false, nil},
		{"a new probe is", true, given(probedFor("n3", "leave"))},
		{"a group that is not gated needs no probe", true, given(requires(config.RequiresNothing))},
		{"nor does a group in maintenance", true, given(frozen)},
		{"nor a group of other nodes", true, given(func(f *fixture) { f.web.Spec.Nodes = []string{"n1", "n2"} })},
		{"nor a removed group", true, given(func(f *fixture) { f.web.Target = state.TargetRemoved })},
	})
}

func TestWhatKeepsAGroupDown(t *testing.T) {
	inMaintenance := func(node string) change { return func(f *fixture) { f.state.Nodes[node].Maintenance = true } }
	runs := reportsResource("n3", "ip", api.ResourceRunning)
	fenceable := withConfig(func(cfg *config.Cluster) {
		cfg.Fencing = []config.FenceDevice{{Name: "pdu", Agent: "fence_pdu", Targets: []string{"n3"}}}
		cfg.Groups[0].Requires = config.RequiresFencing
	})
	isKeptDown := func(f *fixture) bool { return f.whyKeptDown(f.web, "n1") != "" }
	verify(t, given(requires(config.RequiresFencing)), isKeptDown, []example[bool]{
		{"a node that has left in maintenance keeps the group down", true, given(leftInMaintenance("n3"))},
		{"a fenced node does not", false, given(fenced("n3"), markedOut("n3"))},
		{"nor does a fenced node whose last report has the group", false, given(inMaintenance("n3"), runs, fenced("n3"), markedOut("n3"))},
		{"a node that is silent in maintenance does", true, given(inMaintenance("n3"), silent("n3"))},
		{"silence alone is no matter of maintenance", false, given(silent("n3"))},
		{"nor is a silent node that will be fenced", false, given(fenceable, thawing("n3"), silent("n3"))},
		{"a node in maintenance that runs the group does", true, given(inMaintenance("n3"), runs)},
		{"one that does not run the group does not", false, given(inMaintenance("n3"))},
		{"a node that is not in maintenance stops the group by itself", false, given(runs)},
		{"the owner is not awaited", false, given(inMaintenance("n2"), reportsResource("n2", "ip", api.ResourceRunning))},
		{"nor is the target", false, given(inMaintenance("n1"), reportsResource("n1", "ip", api.ResourceRunning))},
	})
}

func TestExplainGate(t *testing.T) {
	namesMaintenance := func(f *fixture) bool { return strings.Contains(f.explainGate(f.web, "n3"), "maintenance") }
	verify(t, nil, namesMaintenance, []example[bool]{
		{"a node that has just left in maintenance is not described as probing", true, given(leftInMaintenance("n3"))},
	})
}

func TestPromptOwners(t *testing.T) {
	sends := func(f *fixture) bool {
		f.Effects = nil
		f.promptOwners([]string{"n2"})
		return len(only[protocol.Send](f.Effects)) > 0
	}
	verify(t, nil, sends, []example[bool]{
		{"the owner gets a heartbeat", true, nil},
		{"a coordinator that has resigned sends none, which would delay the election", false, given(func(f *fixture) { f.lead.Resigned = true })},
	})
}
