package main

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/clitest"
	"haven/config"
	"haven/control/controltest"
)

func TestDatabaseStatus(t *testing.T) {
	with := func(g api.GroupStatus) *clitest.Fixture {
		s := clitest.Office()
		s.Groups = append(s.Groups, g)
		return clitest.NewFixture(t, s)
	}
	async := controltest.Database()
	d := async.Database
	d.Replication, d.Exposure, d.Servers[1].Lag = config.Asynchronous, api.ExposureLag, 2000
	lost := clitest.Office()
	lost.Groups, lost.Nodes[0].State = []api.GroupStatus{controltest.LoneDatabase()}, api.NodeOffline
	if text, _ := clitest.NewFixture(t, lost).Haven(t, "node", "confirm-fenced", "n1"); !strings.Contains(text, "Database shop will stay down") {
		t.Errorf("confirm-fenced says: %s", text)
	}
	clitest.Golden(t, "database",
		with(controltest.Database()).Show(t, "database", "status shop", "--json database status", "database web", "database nothing")+
			with(controltest.LoneDatabase()).Show(t, "database shop", "status shop", "status -s", "--json database")+
			with(async).Show(t, "database status shop", "status -s")+
			clitest.NewFixture(t, clitest.Office()).Show(t, "database status"))
}
