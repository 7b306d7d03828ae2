package health

import (
	"fmt"
	"time"

	"haven/cluster/api"
)

// DatabaseEvents follows the status and reports what happens to databases: a promotion, and data that is kept aside.
// The zero value is ready for use. It is not safe for concurrent use.
type DatabaseEvents struct {
	groups map[string]*databaseHistory
}

// databaseHistory is what has been seen of one database.
type databaseHistory struct {
	primary       string
	asideReported map[string]bool // by node and path. An offline node lists none, so entries are never removed.
}

// Observe takes the newest status, and returns the notices that are due. Every node with quorum makes the same ones.
func (e *DatabaseEvents) Observe(s api.Status, now time.Time) (notices []api.Notice) {
	if !s.Quorum {
		return nil
	}
	known := e.groups
	e.groups = map[string]*databaseHistory{}
	for _, g := range s.Groups {
		if g.Database == nil {
			continue
		}
		x := known[g.Name]
		if x == nil {
			x = &databaseHistory{primary: g.Database.Primary, asideReported: map[string]bool{}}
		}
		e.groups[g.Name] = x
		x.observe(g, func(level api.NoticeLevel, kind api.NoticeKind, node, format string, a ...any) {
			notices = append(notices, api.Notice{Timestamp: now.UnixMilli(), Level: level, Kind: kind, Group: g.Name, Node: node,
				Text: fmt.Sprintf(format, a...)})
		})
	}
	return notices
}

func (x *databaseHistory) observe(g api.GroupStatus,
	report func(level api.NoticeLevel, kind api.NoticeKind, node, format string, a ...any)) {
	d := g.Database
	if g.State == api.GroupRunning && d.Primary != x.primary {
		x.primary = d.Primary
		report(api.LevelInfo, api.NoticePromoted, d.Primary, "the server on %s was promoted to primary of %s", d.Primary, g.Name)
	}

	for _, server := range d.Servers {
		for _, path := range server.DivergedBackups {
			if key := server.Node + " " + path; !x.asideReported[key] {
				x.asideReported[key] = true
				report(api.LevelWarn, api.NoticeKeptAside, server.Node,
					"%s has moved its old data of %s aside to %s; it may contain writes that the primary is missing, so check it before you delete it",
					server.Node, g.Name, path)
			}
		}
	}
}
