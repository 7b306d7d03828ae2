package main

import (
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
	"haven/control/controltest"
)

func TestDatabaseStatus(t *testing.T) {
	with := func(g api.GroupStatus) *fixture {
		s := office()
		s.Groups = append(s.Groups, g)
		return newFixture(t, s)
	}
	async := controltest.Database()
	d := async.Database
	d.Replication, d.Exposure, d.Servers[1].Lag = config.Asynchronous, api.ExposureLag, 2000
	lost := office()
	lost.Groups, lost.Nodes[0].State = []api.GroupStatus{controltest.LoneDatabase()}, api.NodeOffline
	if text, _ := newFixture(t, lost).haven(t, "node", "confirm-fenced", "n1"); !strings.Contains(text, "Database shop stays down") {
		t.Errorf("confirm-fenced says: %s", text)
	}
	golden(t, "database",
		with(controltest.Database()).show(t, "database", "status shop", "--json database status", "database web", "database nothing")+
			with(controltest.LoneDatabase()).show(t, "database shop", "status shop", "status -s", "--json database")+
			with(async).show(t, "database status shop", "status -s")+
			newFixture(t, office()).show(t, "database status"))
}
