package simulation

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// regroupedWorld returns a world in which n1 runs files/Filesystem, and the operator's file has that resource in another
// group. Its cores only renew their leases, and carry out what operate gives them.
func regroupedWorld(t *testing.T) (w *World, operate func(node string, op protocol.Operation) api.Outcome) {
	t.Helper()
	var next *protocol.Operation
	var outcome api.Outcome
	core := func(f *fake, ev protocol.Event) []protocol.Effect {
		effects := []protocol.Effect{f.renewLease(time.Hour)}
		if result, ok := ev.(protocol.Result); ok {
			outcome = result.Outcome
		}
		if next != nil {
			f.id++
			next.ID = f.id
			next.Timeout = time.Second
			next.Before = f.now.Add(time.Second)
			effects = append(effects, protocol.Operate{Operation: *next})
			next = nil
		}
		return effects
	}
	w, _ = fakes(t, core, "cluster nodes=n1,n2,n3", `group files "n1 Filesystem::/dev/a::/a" requires=quorum`, "boot all")
	operate = func(node string, op protocol.Operation) api.Outcome {
		next = &op
		w.Deliver(node, protocol.Tick{})
		w.Run(time.Second)
		return outcome
	}
	operate("n1", protocol.Operation{Action: api.Start, Group: "files", Resource: w.file.Groups[0].Resources[0]})
	for _, line := range []string{"ungroup files", `group data "n1 Filesystem::/dev/a::/a" requires=quorum`} {
		if err := w.Do(line); err != nil {
			t.Fatal(err)
		}
	}
	return w, operate
}

func TestAResourceIsFoundByItsIdentity(t *testing.T) {
	w, operate := regroupedWorld(t)
	def := w.file.Groups[0].Resources[0]
	def.Name = "Filesystem-2"
	def.ID = config.ResourceID{Group: "files", Name: "Filesystem"}
	if got := operate("n1", protocol.Operation{Action: api.Probe, Group: "data", Resource: def}); got != api.Running {
		t.Fatalf("the probe under the new group says %s", got)
	}
	n := w.byName["n1"]
	if !ran(n, "data/Filesystem-2") || n.hasPartOf("files") {
		t.Error("after the probe, the resource must belong to the new group alone")
	}
	if err := w.Do("fail n1 data/Filesystem-2 stop"); err != nil {
		t.Fatal(err)
	}
	if got := operate("n1", protocol.Operation{Action: api.Stop, Group: "data", Resource: def}); got != api.Failed {
		t.Errorf("a stop with a fault under the new name says %s", got)
	}
	if w.Violation() != nil {
		t.Error(w.Violation())
	}
}

func TestAResourceHasOneOwnerAcrossGroups(t *testing.T) {
	w, operate := regroupedWorld(t)
	w.rules.setInForce(2, w.file.Digest(), &w.file)
	operate("n2", protocol.Operation{Action: api.Start, Group: "data", Resource: w.file.Groups[0].Resources[0]})
	if v := w.Violation(); v == nil || v.Rule != "I1" {
		t.Errorf("n2 starts under a new group what n1 runs under the former one; the violation is %v, want I1", v)
	}
}
