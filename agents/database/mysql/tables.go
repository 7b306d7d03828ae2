package mysql

import (
	"cmp"
	"context"
	"strings"

	"haven/agents/database"
	"haven/internal/diag"
)

// refuseMemoryTables returns an error if the server has a MEMORY table. An empty table is no exception, because it can
// get rows during the copy.
func (c *session) refuseMemoryTables(ctx context.Context) error {
	tables, err := c.column(ctx, "select concat(table_schema, '.', table_name, ' (MEMORY)')"+userTables+" and engine = 'MEMORY' order by 1")
	if len(tables) > 0 {
		return diag.Errorf("a copy lacks the rows of MEMORY tables, so their next change would stop the replica; "+
			"on the primary, run ALTER TABLE … ENGINE = InnoDB for %s", database.NameTables(tables))
	}
	return err
}

// storedTables lists the tables whose rows are in the server's own files. The engine is NULL if its plugin is missing.
const storedTables = `select table_schema db, table_name name from information_schema.tables
	where table_schema not in ('information_schema', 'performance_schema') and table_type <> 'VIEW'
	and coalesce(engine, '') not in ('MEMORY', 'FEDERATED', 'CONNECT', 'SPIDER', 'SPHINX') order by 1, 2`

// openTables returns database.ErrUnreadable if the new copy has a table that only the primary can read. A server starts
// and replicates although it lacks the key, the storage engine or the compression provider of a table.
func (c *copier) openTables(ctx context.Context) error {
	c.progress("opening every table", 0, 0)
	return c.withSession(ctx, func(local *session, _ status) error {
		tables, err := local.rows(ctx, storedTables)
		if err != nil {
			return err
		}
		var unreadable []string
		var first error
		for _, t := range tables {
			err := local.readTable(ctx, t["db"], t["name"])
			if err == nil || c.failsOnPrimary(ctx, t["db"], t["name"]) {
				continue
			}
			unreadable = append(unreadable, t["db"]+"."+t["name"])
			first = cmp.Or(first, err)
			if !c.IsLastingError(err) { // the table may have crashed the server, which says nothing about the others
				break
			}
		}
		if first == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		return diag.Errorf("%w: give it the same encryption keys and plugins as on %s; it cannot open %s: %w",
			database.ErrUnreadable, c.from.Node, database.NameTables(unreadable), first)
	})
}

// failsOnPrimary reports whether a table is damaged or gone on the primary too. Such a table must not leave the whole
// database without a replica.
func (c *copier) failsOnPrimary(ctx context.Context, schema, table string) bool {
	remote, err := c.connectRemote(ctx, c.from.Node, c.from.address)
	if err != nil {
		return false
	}
	defer remote.close()
	if err := remote.run(ctx, "set lock_wait_timeout = 5"); err != nil {
		return false
	}
	err = remote.readTable(ctx, schema, table)
	if !c.IsLastingError(err) {
		return false
	}
	c.Log.Warn("neither the copy nor the primary can open a table", "table", schema+"."+table, "error", err)
	return true
}

// readTable reads one row of a table. The statement is not translated, because a name may contain "master" or "slave".
func (c *session) readTable(ctx context.Context, schema, table string) error {
	quote := func(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
	_, err := c.conn.ExecContext(ctx, "select 1 from "+quote(schema)+"."+quote(table)+" limit 1")
	return err
}
