package database

import (
	"context"
	"fmt"
	"strings"
	"time"

	"haven/agents"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/problem"
)

// Volatile names the tables whose rows the promise of a failover does not cover.
type Volatile struct {
	// Emptied tables lose all their rows when Haven restarts the server, or promotes another server.
	Emptied []string
	// Memory tables are emptied by a restart too. But their changes are replicated, and stop a replica that lacks the rows.
	Memory []string
	// NonTransactional tables are replicated, but a crash can leave them with other rows than the replicas have.
	NonTransactional []string
	// Fix says how to make such a table an ordinary one.
	Fix string
}

// maxTableNames is the number of tables that a message names.
const maxTableNames = 5

// NameTables lists the first few of these tables.
func NameTables(tables []string) string {
	if len(tables) <= maxTableNames {
		return strings.Join(tables, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(tables[:maxTableNames], ", "), len(tables)-maxTableNames)
}

// findings returns one finding for each kind of table. Its key depends on the tables' names, so that an acknowledgement
// does not cover a table that is created later.
func (v Volatile) findings() (found []problem.Problem) {
	add := func(tables []string, kind, headline, cause string) {
		if len(tables) == 0 {
			return
		}
		found = append(found, problem.Problem{
			Code:     replication.VolatileTables,
			Part:     kind + "/" + problem.PartOf(tables...),
			Headline: headline,
			Cause:    cause,
			Output:   diag.Output(NameTables(tables)),
			Fix:      v.Fix,
		})
	}
	add(v.Emptied, replication.EmptiedPart, "a failover can empty some tables",
		"these tables can lose all their rows at a failover, a move or a restart")
	add(v.NonTransactional, "non-transactional", "a crash can damage some tables",
		"these tables have no transactions, so after a crash their rows can differ between the servers")
	if len(v.Memory) > 0 {
		found = append(found, problem.Problem{
			Code:     replication.MemoryTables,
			Part:     problem.PartOf(v.Memory...),
			Headline: "MEMORY tables endanger the replication",
			Cause:    "a restart empties these tables, and their next change then stops the replica; a copy is refused while they exist",
			Output:   diag.Output(NameTables(v.Memory)),
			Fix:      v.Fix + " for every MEMORY table",
		})
	}
	return found
}

const (
	// minVolatileInterval is the shortest time between two searches for volatile tables.
	minVolatileInterval = 5 * time.Second
	// volatilePause is the pause after a search, as a multiple of the search's duration. A large catalog makes a search
	// expensive.
	volatilePause   = 100
	volatileTimeout = 10 * time.Second
)

// volatileWatch keeps the last result of Server.Volatile.
type volatileWatch struct {
	found Volatile
	next  time.Time
}

// findings searches again if that is due. After an error the last result stands.
func (w *volatileWatch) findings(ctx context.Context, server Server) []problem.Problem {
	if began := time.Now(); began.After(w.next) {
		ctx, cancel := context.WithTimeout(ctx, volatileTimeout)
		defer cancel()
		if found, err := blocking.Call(ctx, server.Volatile); err == nil {
			w.found = found
		}
		w.next = time.Now().Add(max(minVolatileInterval, min(volatilePause*time.Since(began), time.Minute)))
	}
	return w.found.findings()
}

// searchVolatile asks this node's server of a resource for its state and its volatile tables. It changes nothing, and
// needs no daemon. The state may be valid despite an error.
func (a *Agent) searchVolatile(ctx context.Context, r config.Resource) (State, Volatile, error) {
	def, err := a.parseDefinition(r)
	if err != nil {
		return State{}, Volatile{}, err
	}
	d := a.newDatabase(def, r)
	defer d.dropServer()
	s := d.probe(ctx)
	if s.err != nil || s.stopped() {
		return s.State, Volatile{}, s.err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	found, err := blocking.Call(ctx, d.server().Volatile)
	return s.State, found, err
}

// EmptiedByRestart returns the tables that lose their rows if Haven restarts this node's server of a resource. serves
// reports whether that server accepts writes and has an application's data. It changes nothing, and needs no daemon.
func (a *Agent) EmptiedByRestart(ctx context.Context, r config.Resource) (tables []string, serves bool) {
	s, found, _ := a.searchVolatile(ctx, r) // the restart is announced anyway
	return emptiedByRestart(s, found)
}

func emptiedByRestart(s State, found Volatile) (tables []string, serves bool) {
	if s.Role != replication.RolePrimary || s.Empty {
		return nil, false
	}
	return append(found.Emptied, found.Memory...), true
}

// VolatileFindings returns the findings about the volatile tables on this node's server of a resource, as in a Report.
// Unlike a report, the result includes a table that was created a moment ago.
func (a *Agent) VolatileFindings(ctx context.Context, r config.Resource) ([]problem.Problem, error) {
	s, found, err := a.searchVolatile(ctx, r)
	if s.Role != replication.RolePrimary {
		found = Volatile{Memory: found.Memory, Fix: found.Fix} // a replica has no rows in the emptied tables
	}
	return found.findings(), err
}

// diagnoseServing returns the problem agents.Serving if the server is in use before Haven manages it, and
// agents.NoOwnData if it is known to be empty or a replica.
func (a *Agent) diagnoseServing(ctx context.Context, r config.Resource) (problems []problem.Problem) {
	s, found, _ := a.searchVolatile(ctx, r) // the restart is announced anyway
	server := "the database server " + r.DatabaseUnit()
	if s.Empty || s.Role == replication.RoleReplica || s.Source != "" {
		problems = append(problems, problem.Problem{Code: agents.NoOwnData, Headline: server + " has no data of its own"})
	}
	tables, serves := emptiedByRestart(s, found)
	if !serves {
		return problems
	}
	p := problem.Problem{Code: agents.Serving, Headline: server}
	if len(tables) > 0 {
		p.Impact = "empties " + NameTables(tables)
	}
	return append(problems, p)
}
