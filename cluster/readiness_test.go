package cluster_test

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/test/simulation"
)

// play gives a simulated cluster commands that are separated by semicolons.
func play(t *testing.T, w *simulation.World, story string) {
	t.Helper()
	do(t, w, strings.Split(story, "; ")...)
}

// withService returns a cluster of n1, n2 and n3 at rest, in which web runs on n2.
func withService(t *testing.T) *simulation.World {
	t.Helper()
	w := simulation.NewWorld(simulation.Options{})
	play(t, w, `cluster nodes=n1,n2,n3 profile=normal; group web "n2 10.0.0.100 app" start=10s; boot all; run 10s`)
	return w
}

// web returns the status of the only group, as n3 sees it.
func web(w *simulation.World) api.GroupStatus { return w.Status("n3").Groups[0] }

func TestOutageOutlastsRetries(t *testing.T) {
	w := withService(t)
	play(t, w, "fail n1 web/app hang-start; fail n2 web/app hang-start; fail n3 web/app hang-start; die n2 web/app; run 1s")
	retried := false
	for second := range 120 {
		if second == 60 {
			play(t, w, "order n3 cleanup web; kill n1; run 5s; restart n1") // another coordinator takes over
		}
		play(t, w, "run 1s")
		g := web(w)
		if g.Outage == nil || g.Outage.Resource != "app" || g.Outage.Reason == "" {
			t.Fatalf("after %d s web is %s, with the outage %+v", second, g.State, g.Outage)
		}
		retried = retried || second > 30 && g.State == api.GroupStarting
	}
	if !retried {
		t.Error("web was not retried")
	}
	play(t, w, "repair n1; repair n2; repair n3; run 2m")
	if g := web(w); g.State != api.GroupRunning || g.Outage != nil {
		t.Errorf("after the repair web is %s, with the outage %+v", g.State, g.Outage)
	}
}

func TestOnlyFaultsAreOutages(t *testing.T) {
	for story, want := range map[string]string{
		"order n3 move web n1":                                            "",
		"die n2 web/app; run 5s; order n3 move web n1":                    "", // it has recovered from that failure
		"order n3 stop web; run 2s; crash n2; run 5s; order n3 start web": "",
		"leave n2": "",
		"crash n2": "n2",
	} {
		w := withService(t)
		play(t, w, "fail n1 web/app hang-start; "+story+"; run 8s")
		g := web(w)
		got := ""
		if g.Outage != nil {
			got = g.Outage.Node
		}
		if g.State != api.GroupStarting || got != want {
			t.Errorf("%s: web is %s, with the outage %+v", story, g.State, g.Outage)
		}
	}
}
