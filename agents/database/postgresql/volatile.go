package postgresql

import (
	"context"
	"path/filepath"
	"slices"

	"haven/agents/database"
	"haven/internal/fileproxy"
)

// Volatile implements database.Server. Each database has its own catalog, so Volatile logs in only to the databases
// whose files show an unlogged relation. Such a relation has an initialization fork (PostgreSQL, "Database File
// Layout").
func (s *server) Volatile(ctx context.Context) (database.Volatile, error) {
	found := database.Volatile{Fix: "run ALTER TABLE … SET LOGGED"}
	c, err := s.connect(ctx)
	if err != nil {
		return found, err
	}
	defer c.close()
	databases, err := c.rows(ctx, "select oid, datname from pg_database where datallowconn and not datistemplate order by 2")
	if err != nil {
		return found, err
	}
	for _, db := range databases {
		if !hasUnlogged(c.data, db[0]) {
			continue
		}
		tables, err := c.unloggedTables(ctx, db[1])
		if err != nil {
			return found, err
		}
		found.Emptied = append(found.Emptied, tables...)
	}
	return found, nil
}

func hasUnlogged(dataDir, databaseOID string) bool {
	return slices.ContainsFunc([]string{"base", "pg_tblspc/*/*"}, func(dir string) bool {
		forks, _ := fileproxy.Glob(filepath.Join(dataDir, dir, databaseOID, "*_init")) // the pattern is valid
		return len(forks) > 0
	})
}

// unloggedTables also returns the sequences that belong to no table. Such sequences start over.
func (l *layout) unloggedTables(ctx context.Context, name string) (tables []string, err error) {
	c, err := l.connectDatabase(ctx, name)
	if err != nil {
		return nil, err
	}
	defer c.close()
	rows, err := c.rows(ctx, `select concat_ws('.', current_database(), relnamespace::regnamespace, relname) from pg_class c
		where relpersistence = 'u' and (relkind = 'r' or relkind = 'S'
			and not exists (select from pg_depend where objid = c.oid and deptype in ('a', 'i'))) order by 1`)
	for _, r := range rows {
		tables = append(tables, r[0])
	}
	return tables, err
}
