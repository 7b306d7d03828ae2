package cluster_test

import (
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/test/core/simulation"
)

func TestProgressOfALongStartReachesEveryNode(t *testing.T) {
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n2,n3 profile=normal; group web "n2 app 10.0.0.100" units`)
	play(t, w, "fail n2 web/app slow-start=5m; boot all; run 2m")
	const maxOperationID = 20 // the start is among these; the others have ended, or do not exist
	for _, text := range []string{"1 GiB", "2 GiB"} {
		for id := range uint64(maxOperationID) {
			w.Deliver("n2", protocol.Progressed{ID: id, Text: text})
		}
		play(t, w, "run 2s")
		if r := web(w).Resources; r[0].Progress != text || r[1].Progress != "" {
			t.Errorf("after %q the resources are %+v", text, r)
		}
	}
	play(t, w, "run 4m")
	if g := web(w); g.State != api.GroupRunning || g.Owner != "n2" || g.Resources[0].Progress != "" {
		t.Errorf("after the start the group is %+v", g)
	}
}
