package coordinator

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/config"
)

func (f *fixture) selfFencing() selfFencing { return selfFencing{f.Coordinator, f.web} }

// fencesItself meets all conditions under which web may be taken from n2 before the watchdog has fired.
func fencesItself(f *fixture) {
	requires(config.RequiresQuorum)(f)
	hasWatchdog("n2")(f)
	f.web.SelfFencing = f.state.RevisionOf(f.web)
}

// displacing grants web to n1, while n2 still has the virtual IP.
func displacing(f *fixture) {
	f.web.Ownership = state.Displacing
	f.web.Owner = "n1"
	f.web.UnfencedOwner = "n2"
	reportsResource("n2", "ip", api.ResourceRunning)(f)
}

// stillStopping releases web from a node that has not confirmed its stop.
func stillStopping(node string) change {
	return func(f *fixture) {
		f.web.Ownership = state.Unowned
		f.web.Owner = ""
		f.web.Last = node
		f.web.MayRunOnNodes = []string{node}
	}
}

func TestMayDisplace(t *testing.T) {
	common := given(withStorage, fencesItself, silent("n2"), after(20*time.Second))
	rule := func(f *fixture) bool { return f.selfFencing().mayDisplace("n2") }
	verify(t, common, rule, []example[bool]{
		{"a silent owner is displaced after its lease", true, nil},
		{"the finding holds only for the owner", false, given(func(f *fixture) { f.web.Owner = "n1" })},
		{"so is a previous owner that was still stopping", true, given(stillStopping("n2"))},
		{"the finding does not cover a node that has confirmed its stop", false, given(stillStopping("n2"), func(f *fixture) { f.web.MayRunOnNodes = nil })},
		{"a group that requires fencing waits for the fencing", false, given(requires(config.RequiresFencing))},
		{"the owner must have a watchdog", false, given(func(f *fixture) { f.state.Nodes["n2"].Watchdog = 0 })},
		{"an owner that may believe itself in maintenance is not displaced", false, given(thawing("n2"))},
		{"an owner that is known to be off need not be displaced", false, given(fenced("n2"), markedOut("n2"))},
	})
}

func TestUnfencedOwner(t *testing.T) {
	common := given(withStorage, fencesItself, silent("n2"))
	rule := func(f *fixture) string { return f.selfFencing().unfencedOwner() }
	verify(t, common, rule, []example[string]{
		{"an owner without proof of a stop is named", "n2", nil},
		{"an owner that its watchdog has reset is not named", "", given(after(time.Hour))},
		{"only a self-fencing group has an unfenced owner", "", given(func(f *fixture) { f.web.SelfFencing = state.Revision{} })},
	})
	verify(t, given(withStorage, fencesItself), rule, []example[string]{
		{"an owner that answers is not named", "", nil},
	})
}

func TestIsVacated(t *testing.T) {
	dropsAddress := reporting("n2", func(r *protocol.GroupReport) { r.Resources[0].State = api.ResourceStopped })
	rule := func(f *fixture) bool { return f.selfFencing().isVacated("n2") }
	verify(t, given(displacing), rule, []example[bool]{
		{"a node that reports the address still has it", false, nil},
		{"a reported stop of the address is enough", true, given(dropsAddress)},
		{"the report of another machine proves nothing", false, given(dropsAddress, replaced("n2"))},
		{"a node that has shut down has no address", true, given(hasLeft("n2"), silent("n2"))},
		{"a stop that the log has recorded is enough", true, given(silent("n2"), func(f *fixture) { f.web.MayRunOnNodes = []string{"n1"} })},
	})
}

func TestFencingOfDisplacedOwner(t *testing.T) {
	rule := marksForFencing(func(f *fixture) { f.selfFencing().decideVacated() })
	verify(t, given(displacing, silent("n2")), rule, []example[bool]{
		{"addresses that expire need no fencing", false, nil},
		{"a node that may believe itself in maintenance is fenced", true, given(thawing("n2"))},
	})
}

func TestSelfFencingIsRecorded(t *testing.T) {
	finds := reporting("n2", func(r *protocol.GroupReport) {
		r.SelfFencing.Holds = true
		r.SelfFencingConfig = 1
	})
	rule := proposalsOf(func(f *fixture) { f.selfFencing().decideSelfFencing() })
	verify(t, given(finds), rule, []example[string]{
		{"the finding of the owner is recorded", "SelfFencing", nil},
		{"the finding of a silent owner is outdated", "", given(silent("n2"))},
		{"a finding for an earlier configuration is outdated", "", given(func(f *fixture) { f.state.ConfigIndex++ })},
	})
}

func TestDisplacementIsExplained(t *testing.T) {
	reasons := func(f *fixture) int {
		status := api.GroupStatus{Name: "web"}
		f.selfFencing().explain(&status)
		return len(status.Why)
	}
	verify(t, given(displacing), reasons, []example[int]{
		{"the status says what the virtual IPs wait for", 1, nil},
		{"a group without virtual IPs waits for nothing", 0, given(func(f *fixture) { f.web.Spec.Resources = nil })},
	})
}

func TestWaitsForWatchdog(t *testing.T) {
	mayFenceItself := withResource(config.Resource{Name: "disk", Agent: "drbd", SelfFencing: true})
	findsService := reporting("n2", func(r *protocol.GroupReport) { r.SelfFencing.WhyNot = "nginx: it does not fence itself" })
	quorum, watchdog := requires(config.RequiresQuorum), hasWatchdog("n2")
	rule := func(f *fixture) bool {
		status := api.GroupStatus{Name: "web"}
		f.selfFencing().explain(&status)
		return status.WaitsForWatchdog
	}
	verify(t, nil, rule, []example[bool]{
		{"storage that cannot fence itself waits", true, given(withStorage, quorum, watchdog)},
		{"storage that may fence itself does not", false, given(mayFenceItself, quorum, watchdog)},
		{"it does once the owner has found an obstacle", true, given(mayFenceItself, quorum, watchdog, findsService)},
		{"virtual IPs expire by themselves", false, given(quorum, watchdog)},
		{"a group that requires fencing waits for the fencing", false, given(withStorage, requires(config.RequiresFencing), watchdog)},
		{"an owner without a watchdog is not waited for", false, given(withStorage, quorum)},
	})
}
