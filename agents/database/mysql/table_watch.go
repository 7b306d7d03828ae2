package mysql

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/problem"
)

const (
	// tableBudget is how long one inspection opens tables. The next inspection continues with the remaining tables.
	tableBudget = 200 * time.Millisecond
	// listPause is the time before the next attempt to list the tables, which is expensive in a large catalog.
	listPause = time.Minute
	// crashPause is how long no table is opened after opening a table may have crashed the server.
	crashPause = time.Hour
)

// watchedTables leaves out engines such as MyISAM, in which opening a table can begin a long repair. The engine is NULL if
// its plugin is missing.
const watchedTables = `select table_schema db, table_name name from information_schema.tables
	where table_type not in ('VIEW', 'SYSTEM VIEW', 'TEMPORARY') and coalesce(engine, 'InnoDB') = 'InnoDB'`

type tableName struct{ schema, name string }

// tableWatch opens the tables of a MariaDB replica once after each start, which is when the server loads its keys and
// plugins. If a key or plugin is missing, the server still replicates until a table that needs the missing part
// changes.
type tableWatch struct {
	mu          sync.Mutex
	startedAt   int64            // of the server whose tables have been listed, in Unix seconds
	pending     []tableName      // not opened successfully since then
	unreadable  map[string]error // by the table's full name
	pausedUntil time.Time
}

// inspect returns a finding if the server cannot open some tables. It limits the time of the session's further statements.
func (w *tableWatch) inspect(ctx context.Context, s *server, c *session) []problem.Problem {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Now().Before(w.pausedUntil) {
		return nil
	}
	if err := w.listAfterStart(ctx, c); err != nil {
		s.Log.Debug("cannot list the tables of the replica", "error", err)
		w.pausedUntil = time.Now().Add(listPause)
		return nil
	}
	w.openPending(ctx, s, c)
	if len(w.unreadable) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(w.unreadable))
	return []problem.Problem{{
		Code:     replication.Degrades,
		Part:     "tables/" + problem.PartOf(names...),
		Headline: "some tables cannot be opened",
		Cause:    "the server cannot open some tables, so queries that use them fail on this node",
		Output:   diag.Output(database.NameTables(names) + ": " + w.unreadable[names[0]].Error()),
		Fix: "restore the server's encryption keys and plugins, and restart the server; " +
			"if the tables are damaged instead, make a new copy, or repair them on the primary if they fail there too",
	}}
}

// listAfterStart makes all tables pending if the server has started since they were last listed.
func (w *tableWatch) listAfterStart(ctx context.Context, c *session) error {
	if err := c.run(ctx, "set max_statement_time = 1"); err != nil {
		return err
	}
	started, err := c.column(ctx, "select unix_timestamp() - cast(variable_value as signed) "+
		"from information_schema.global_status where variable_name = 'UPTIME'")
	if err != nil || len(started) == 0 {
		return err
	}
	startedAt, err := strconv.ParseInt(started[0], 10, 64)
	if err != nil || startedAt == w.startedAt {
		return err
	}
	tables, err := c.rows(ctx, watchedTables)
	if err != nil {
		return err
	}
	w.startedAt = startedAt
	w.unreadable = map[string]error{}
	w.pending = nil
	for _, t := range tables {
		w.pending = append(w.pending, tableName{t["db"], t["name"]})
	}
	return nil
}

// openPending opens tables for at most tableBudget. A table that fails to open stays pending, because it may be
// repaired or dropped.
func (w *tableWatch) openPending(ctx context.Context, s *server, c *session) {
	began := time.Now()
	for left := len(w.pending); left > 0 && time.Since(began) < tableBudget && ctx.Err() == nil; left-- {
		t := w.pending[0]
		w.pending = w.pending[1:]
		name := t.schema + "." + t.name
		err := c.readTable(ctx, t.schema, t.name)
		if err == nil || hasErrorNumber(err, errNoTable) {
			delete(w.unreadable, name)
			continue
		}
		w.pending = append(w.pending, t)
		if s.IsLastingError(err) {
			w.unreadable[name] = err
		} else if ctx.Err() == nil && !hasErrorNumber(err, transientErrors...) {
			s.Log.Warn("the connection to the replica was lost while it opened a table", "table", name, "error", err)
			w.pausedUntil = time.Now().Add(crashPause)
			return
		}
	}
}
