package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"haven/cluster/replication"
	"haven/problem"
)

const (
	// extensionInterval is the time between two readings of one database's extensions, each of which needs a login.
	extensionInterval = 30 * time.Second
	// extensionBudget is how long one inspection reads extensions. The next inspection continues with the other
	// databases.
	extensionBudget = 500 * time.Millisecond
)

// extensionWatch finds the extensions that a standby's databases use, and that its node lacks. A standby replays the
// extensions' tables without the libraries, but cannot read those tables.
type extensionWatch struct {
	mu        sync.Mutex
	databases map[string]extensionList // by name
}

// extensionList has the extensions of one database.
type extensionList struct {
	libraries []row // an extension and one of its libraries
	readAt    time.Time
}

// inspect reports the missing extensions. It has the signature of a check.
func (w *extensionWatch) inspect(ctx context.Context, c *session) (findings []problem.Problem, err error) {
	databases, err := c.rows(ctx, "select datname from pg_database where datallowconn and not datistemplate and pg_is_in_recovery()")
	if err != nil {
		return nil, err
	}
	for _, r := range w.libraries(ctx, c, databases) {
		found, err := c.hasLibrary(ctx, r[1], cmp.Or(c.settings["dynamic_library_path"].Value, "$libdir"))
		if err != nil {
			return findings, err
		}
		if !found {
			findings = append(findings, problem.Problem{
				Code:     replication.Degrades,
				Part:     "extension/" + r[0],
				Headline: "an extension is not installed",
				Cause:    fmt.Sprintf("the library %q of the extension %s is not installed, so tables and queries that use it fail on this node", r[1], r[0]),
				Fix:      fmt.Sprintf("install the extension %s in the primary's version, or drop it on the primary", r[0]),
			})
		}
	}
	return findings, nil
}

// libraries reads the lists that are due, the oldest first, and returns the distinct rows of all.
func (w *extensionWatch) libraries(ctx context.Context, c *session, databases []row) (all []row) {
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.SortFunc(databases, func(a, b row) int { return w.databases[a[0]].readAt.Compare(w.databases[b[0]].readAt) })
	began := time.Now()
	current := map[string]extensionList{}
	for _, db := range databases {
		list := w.databases[db[0]]
		if time.Since(list.readAt) > extensionInterval && time.Since(began) < extensionBudget {
			list.readAt = time.Now()
			// The database may just have been dropped, or pg_hba.conf may refuse the login. The last result then stands.
			if libraries, err := c.extensionLibraries(ctx, db[0]); err == nil {
				list.libraries = libraries
			}
		}
		current[db[0]] = list
		all = append(all, list.libraries...)
	}
	w.databases = current
	slices.SortFunc(all, slices.Compare)
	return slices.CompactFunc(all, slices.Equal)
}

func (l *layout) extensionLibraries(ctx context.Context, database string) ([]row, error) {
	c, err := l.connectDatabase(ctx, database)
	if err != nil {
		return nil, err
	}
	defer c.close()
	return c.rows(ctx, `select distinct extname, probin from pg_extension e
		join pg_depend on refclassid = 'pg_extension'::regclass and refobjid = e.oid and classid = 'pg_proc'::regclass
		join pg_proc p on p.oid = objid where probin is not null`)
}
