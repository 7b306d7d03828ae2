package controltest

import (
	"haven/cluster/api"
	"haven/config"
)

// Database returns the status of a group "shop" whose PostgreSQL has its primary on n1, and a replica in sync on n2.
func Database() api.GroupStatus {
	return api.GroupStatus{Name: "shop", Line: "n1 primary::postgresql@15-main 10.0.0.110/24", State: api.GroupRunning,
		Owner:  "n1",
		Wanted: true, Grant: 12, Requires: "nothing",
		Resources: []api.ResourceStatus{{Name: "primary", Agent: "primary", Node: "n1", State: api.ResourceRunning},
			{Name: "10.0.0.110", Agent: "IPaddr2", Node: "n1", State: api.ResourceRunning}},
		Why: []api.Reason{{Node: "n1", Code: "owner", Text: "it is assigned here and has no reason to move"},
			{Node: "n2", Code: "ready", Text: "n2 could run it"}},
		Database: &api.DatabaseStatus{Resource: "primary", Engine: "PostgreSQL 15", Replication: config.Synchronous,
			Primary:  "n1",
			Exposure: api.ExposureNone, Servers: []api.DatabaseServer{
				{Node: "n1", Role: "primary"}, {Node: "n2", Role: "replica", InSync: true, Connected: true}}}}
}

// LoneDatabase is Database with a replica that needs a new copy, and has data kept aside.
func LoneDatabase() api.GroupStatus {
	g := Database()
	g.Why[1] = api.Reason{Node: "n2", Code: "older", Text: "its data on n2 may be old"}
	g.Database.Exposure = api.ExposureAlone
	g.Database.Servers[1] = api.DatabaseServer{Node: "n2", Role: "stopped", Error: "the server needs a new copy of the data",
		Fix: "haven database copy shop", NeedsCopy: true, DivergedBackups: []string{"/var/lib/postgresql/15/main.aside"}}
	return g
}
