package coordinator

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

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
	fencingFailed := func(f *fixture) { f.state.Nodes["n3"].Fencing = &state.FenceJob{Tries: 1} }
	foundOff := func(f *fixture) { f.power["n3"] = &powerQuery{answer: protocol.FenceResult{Off: true}} }
	blocked := func(f *fixture) { f.web.Blocks = []api.BlockingFailure{{Node: "n3", Resource: "ip", Boot: "b"}} }
	lags := func(f *fixture) { f.peers["n3"].logLag.late = true }
	cannotProbe := reporting("n3", func(r *protocol.GroupReport) { r.CannotProbe = true })
	const starts, fences, staysDown = "starts", "fences", "stays down"
	outcome := func(f *fixture) string {
		switch r := f.Rules().Without("").Restartability(f.web, "n1"); {
		case r.Obstacle != "":
			return staysDown
		case len(r.Fences) > 0:
			return fences
		}
		return starts
	}
	verify(t, given(requires(config.RequiresFencing)), outcome, []example[string]{
		{"a node that has left in maintenance keeps the group down", staysDown, given(leftInMaintenance("n3"))},
		{"but not if its fence device says that it is off", starts, given(leftInMaintenance("n3"), foundOff)},
		{
			"unless another member distrusts that device", staysDown,
			given(leftInMaintenance("n3"), foundOff, func(f *fixture) { f.peers["n2"].RefusesDeviceFor = []string{"n3"} }),
		},
		{"a fenced node does not", starts, given(fenced("n3"), markedOut("n3"))},
		{"nor does a fenced node whose last report has the group", starts, given(inMaintenance("n3"), runs, fenced("n3"), markedOut("n3"))},
		{"a node that is silent in maintenance does", staysDown, given(fenceable, inMaintenance("n3"), silent("n3"))},
		{"so does a silent node without a fence device", staysDown, given(silent("n3"))},
		{"a silent node with one is fenced", fences, given(fenceable, silent("n3"))},
		{"also just after a maintenance", fences, given(fenceable, thawing("n3"), silent("n3"))},
		{"unless that has failed already", staysDown, given(fenceable, silent("n3"), fencingFailed)},
		{"the lease of a silent node expires by itself", starts, given(requires(config.RequiresQuorum), silent("n3"))},
		{"that does not end a mount without a watchdog", staysDown, given(requires(config.RequiresQuorum), addStorage("disk"), silent("n3"))},
		{"a node in maintenance that runs the group keeps it down", staysDown, given(inMaintenance("n3"), runs)},
		{"one that does not run the group does not", starts, given(inMaintenance("n3"))},
		{"a node that is not in maintenance stops the group by itself", starts, given(runs)},
		{"a node that does not receive the log cannot confirm the stop", staysDown, given(lags)},
		{"a node with a shortage cannot probe", staysDown, given(func(f *fixture) { f.peers["n3"].Shortage = true })},
		{"nor can one whose monitor fails", staysDown, given(cannotProbe)},
		{"a group that requires nothing needs no probe", starts, given(requires(config.RequiresNothing), cannotProbe)},
		{"a blocked group does not start", staysDown, given(blocked)},
		{"the owner is not awaited", starts, given(inMaintenance("n2"), reportsResource("n2", "ip", api.ResourceRunning))},
		{"nor is the target", starts, given(inMaintenance("n1"), reportsResource("n1", "ip", api.ResourceRunning))},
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

func TestGateAfterFutileFencing(t *testing.T) {
	survivedFencing := func(f *fixture) {
		f.web.FencedNode = "n3"
		f.state.Nodes["n3"].FencedBoot = firstBoot
	}
	onOwner := func(s api.ResourceState) change { return reportsResource("n2", "ip", s) }
	onFenced := func(s api.ResourceState) change { return reportsResource("n3", "ip", s) }
	runs, stuck := onOwner(api.ResourceRunning), onFenced(api.ResourceStopFailed)
	withoutBoots := func(f *fixture) { f.state.Nodes["n3"].FencedBoot, f.peers["n3"].boot = "", "" }
	common := given(requires(config.RequiresFencing), starting("n2"), probedFor("n1", "present"), survivedFencing)
	verify(t, common, func(f *fixture) bool { return f.passesGate(f.web, "present") }, []example[bool]{
		{"a stuck duplicate of what the owner runs does not hold up the start", true, given(runs, stuck)},
		{"nor do stopped resources beside it", true, given(runs, stuck, reportsResource("n3", "app", api.ResourceStopped))},
		{"a resource that the node may yet stop does", false, given(runs, onFenced(api.ResourceRunning))},
		{"so does one that the owner has stopped", false, given(onOwner(api.ResourceStopped), stuck)},
		{"the owner has to run that very resource", false, given(reportsResource("n2", "app", api.ResourceRunning), stuck)},
		{"an owner with the data goes on", true, given(holdingData, runs, stuck)},
		{"an owner without the group's data waits", false, given(addStorage("disk"), runs, stuck)},
		{"the fencing must have been for this group", false, given(runs, stuck, func(f *fixture) { f.web.FencedNode = "" })},
		{"a node that has booted since can be fenced again", false, given(runs, stuck, rebooted("n3"))},
		{"an answer without a boot id matches no fencing", false, given(runs, stuck, withoutBoots)},
	})
}

// reportedOff lets the fence device of a node answer a query that begins now.
func reportedOff(node string) change {
	return func(f *fixture) { f.power[node] = &powerQuery{answer: protocol.FenceResult{Off: true}, asked: f.Now} }
}

func TestGateTrustsThePowerSwitch(t *testing.T) {
	common := given(requires(config.RequiresFencing), probedFor("n1", "present"), leftInMaintenance("n3"))
	verify(t, common, func(f *fixture) bool { return f.passesGate(f.web, "present") }, []example[bool]{
		{"a node that is found off after the start has begun is cleared", true, given(starting("n2"), reportedOff("n3"))},
		{"an earlier answer is not enough", false, given(reportedOff("n3"), after(time.Second), starting("n2"))},
	})
}

func TestFenceForStart(t *testing.T) {
	rule := marksForFencing(func(f *fixture) { f.fenceForStart(f.web) })
	verify(t, given(requires(config.RequiresFencing), starting("n2")), rule, []example[bool]{
		{"a node that has yet to probe is not fenced", false, nil},
		{"a silent node is fenced", true, given(silent("n3"))},
	})
}

func TestOwnersAwaitingPermits(t *testing.T) {
	withOther := withConfig(func(cfg *config.Cluster) {
		cfg.Groups = append(cfg.Groups, config.Group{Name: "other", Nodes: []string{"n2"}})
	})
	startsOther := func(f *fixture) {
		f.state.Groups["other"].Owner = "n2"
		f.trackStart(f.peers["n2"], &protocol.GroupReport{Group: "other", Start: "second"})
	}
	rule := func(f *fixture) string { return strings.Join(f.ownersAwaitingPermits(), " ") }
	verify(t, nil, rule, []example[string]{
		{"an owner with a start waits", "n2", given(starting("n2"))},
		{"an owner with a permit does not", "", given(starting("n2"), permitted)},
		{"an owner with two starts is named once", "n2", given(withOther, starting("n2"), startsOther)},
	})
}

func TestWhyAProbeIsAwaited(t *testing.T) {
	rule := func(f *fixture) string {
		return regexp.MustCompile("waiting for|has failed|short of|no answer").FindString(f.explainGate(f.web, "n3"))
	}
	verify(t, nil, rule, []example[string]{
		{"a probe takes time", "waiting for", nil},
		{"a failed probe is named", "has failed", given(reporting("n3", func(r *protocol.GroupReport) { r.OnlyInDoubt = true }))},
		{"a failing monitor is named", "no answer", given(reporting("n3", func(r *protocol.GroupReport) { r.CannotProbe = true }))},
		{"a shortage is named", "short of", given(func(f *fixture) { f.peers["n3"].Shortage = true })},
	})
}
