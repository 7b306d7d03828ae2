package standard

import (
	"path/filepath"

	"haven/agents/database"
	"haven/agents/database/mysql"
	"haven/agents/database/postgresql"
	"haven/agents/systemd"
)

// dialects are the kinds of database servers, by the value of the parameter "dialect".
var dialects = map[string]database.Dialect{
	"mariadb":    mysql.Dialect,
	"postgresql": postgresql.Dialect,
}

func (o Options) newDatabaseAgent(units *systemd.Units) *database.Agent {
	agent := &database.Agent{
		Dialects: dialects,
		Node:     o.Node,
		Dir:      filepath.Join(o.Dir, "database"),
		Root:     o.SystemdRoot,
		Runner:   o.Programs,
		Unit:     func(name string) (database.Unit, error) { return units.Service(name) },
	}
	if o.SystemdRoot == "" { // the servers below another root do not own this machine's ports
		agent.Firewall = database.KernelFirewall
	}
	return agent
}
