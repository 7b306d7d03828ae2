package drbd

import (
	"context"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

// DRBD finishes a resync some seconds before the cluster has recorded that. A move that follows at once must not be refused.
func TestResyncWaitsForTheCluster(t *testing.T) {
	status := func(g api.GroupStatus) api.Status {
		g.Name = "data"
		return api.Status{Node: "n1", Coordinator: "n1", Quorum: true, Groups: []api.GroupStatus{{Name: "another"}, g}}
	}
	for name, behind := range map[string]api.GroupStatus{
		"one node has the newest data": {Newest: map[string]string{"drbddisk": "n1"}},
		"the owner reports a resync":   {Pinned: "n2 is still resyncing"},
	} {
		t.Run(name, func(t *testing.T) {
			daemon := controltest.New(status(behind))
			client := control.Dial(controltest.Serve(t, daemon, server.NewJournal(1)))
			defer client.Close()

			movable := make(chan bool)
			go func() { movable <- awaitMovable(t.Context(), client, "data", "drbddisk") }()
			<-daemon.Read()
			brief, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			if awaitMovable(brief, client, "data", "drbddisk") {
				t.Error("the wait ended before the cluster had recorded the resync")
			}

			daemon.Set(status(api.GroupStatus{}))
			if !<-movable {
				t.Error("the wait failed although the cluster has recorded the resync")
			}
		})
	}
}
