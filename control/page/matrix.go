package page

import (
	"cmp"
	"slices"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
	"haven/problem"
)

// column is a node that can run groups.
type column struct {
	member
	More int // groups that run on the node and are not shown
}

// row is a group, with a cell for each column.
type row struct {
	*api.GroupStatus
	Words   string
	Tone    tone
	Kind    string        // of its database
	Nowhere excerpt[item] // the resources that are in no cell
	Cells   []cell
	Details *details // nil if there are too many groups

	level   problem.Level // of its worst problem
	changed int64         // see noteChanges
}

// cell is a group on a node.
type cell struct {
	Owner     bool
	Resources excerpt[item]
	Notes     []string
}

// item is a resource or a database server. Its State is empty if it simply runs.
type item struct {
	Name, State string
	Tone        tone
}

// fillMatrix makes the columns and the rows. Groups with problems come first. If not all fit, the groups that have
// changed most recently follow.
func (v *view) fillMatrix(records []control.Record) {
	rows := make([]row, len(v.Groups))
	byName := map[string]*row{}
	for i := range v.Groups {
		rows[i].GroupStatus = &v.Groups[i]
		byName[v.Groups[i].Name] = &rows[i]
	}
	for _, p := range v.Health.Problems {
		if r := byName[p.Group]; r != nil {
			r.level = max(r.level, p.Level)
		}
	}
	if len(rows) > maxGroups {
		noteChanges(byName, records)
	}
	slices.SortStableFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(b.level, a.level), cmp.Compare(b.changed, a.changed))
	})
	v.Rows = excerptOf(rows, maxGroups, v.Choice)

	for _, m := range v.Members {
		if m.Witness {
			continue
		}
		c := column{member: m}
		for _, r := range rows[len(v.Rows.Shown):] {
			if r.Owner == m.Name && r.State == api.GroupRunning {
				c.More++
			}
		}
		v.Columns = append(v.Columns, c)
	}
	for i := range v.Rows.Shown {
		v.fillRow(&v.Rows.Shown[i])
	}
}

// noteChanges records when each group was last released, or came back from an outage.
func noteChanges(rows map[string]*row, records []control.Record) {
	for _, n := range records {
		if n.Kind != api.NoticeRelease && (n.Kind != api.NoticeUp || n.Since == 0) {
			continue
		}
		for name := range n.Groups() {
			if r := rows[name]; r != nil {
				r.changed = n.Timestamp
			}
		}
	}
}

// qualified returns a group as far as this node can vouch for it. Without quorum the node knows only what it runs
// itself. A group is not monitored while its owner or the cluster is in maintenance.
func (v *view) qualified(g api.GroupStatus) *api.GroupStatus {
	seemsDown := g.State == api.GroupWaiting || g.State == api.GroupStopped && g.ShouldRun()
	if !v.Quorum && seemsDown {
		g.State = api.GroupUnknown
		g.Resources = nil
	}
	g.Maintenance = v.InMaintenance(g, g.Owner)
	return &g
}

func (v *view) fillRow(r *row) {
	r.GroupStatus = v.qualified(*r.GroupStatus)
	r.Words = describeGroup(r.GroupStatus)
	r.Tone = toneOf(r.level)
	monitored := !r.Maintenance && !r.Unmanaged && v.Quorum
	if r.Tone == good && (r.State != api.GroupRunning || !monitored) {
		r.Tone = neutral
	}
	var db health.Database
	if r.Database != nil {
		db = health.DatabaseOf(v.Status, *r.GroupStatus)
		r.Kind = db.Kind()
	}

	on := map[string][]item{}
	for _, x := range slices.Concat(r.Resources, r.Elsewhere) {
		if !slices.ContainsFunc(v.Columns, func(c column) bool { return c.Name == x.Node }) {
			x.Node = ""
		}
		it := resourceItem(x, r.Owner)
		if x.Name == db.Resource {
			if it.Tone == good && v.Quorum {
				continue // the item of the database server represents this resource
			}
			it.Name = "database"
		}
		if r.Maintenance && it.Tone == good {
			it.Tone = neutral
		}
		on[x.Node] = append(on[x.Node], it)
	}
	r.Nowhere = v.worstOf(on[""])
	for _, n := range v.Columns {
		r.Cells = append(r.Cells, v.cell(r, n, db, on[n.Name]))
	}
}

func (v *view) cell(r *row, n column, db health.Database, items []item) cell {
	c := cell{Owner: n.Name == r.Owner}
	i := slices.IndexFunc(db.Servers, func(s health.Server) bool { return s.Node == n.Name })
	if i >= 0 && v.Quorum && n.NodeStatus.IsPresent() {
		items = slices.Insert(items, 0, serverItem(db.Servers[i]))
		c.Notes = serverNotes(db, db.Servers[i])
	} else if len(items) == 0 {
		c.Notes = []string{eligibility(r.GroupStatus, n.Name)}
	}
	if c.Owner && r.Stranded != "" {
		c.Notes = append(c.Notes, r.Stranded)
	}
	for _, f := range r.Failures {
		if f.Node == n.Name {
			items = append(items, item{f.Resource, "failed " + phrase.Times(f.Count), warning})
		}
	}
	c.Resources = v.worstOf(items)
	return c
}

// worstOf keeps the order of the resources, unless that would hide one in trouble.
func (v *view) worstOf(items []item) excerpt[item] {
	if len(items) > maxResources {
		rank := map[tone]int{bad: -3, warning: -2, neutral: -1}
		slices.SortStableFunc(items, func(a, b item) int { return rank[a.Tone] - rank[b.Tone] })
	}
	return excerptOf(items, maxResources, v.Choice)
}

func describeGroup(g *api.GroupStatus) string {
	words := string(g.State) + phrase.On(g.Owner)
	switch {
	case g.State == api.GroupStopped && g.Removed:
		words = "deleted"
	case g.State == api.GroupStopped && !g.ShouldRun():
		words = "stopped by an operator"
	case g.State == api.GroupWaiting:
		words = "DOWN"
	}
	if g.Maintenance {
		words += ", in maintenance"
	}
	if g.Unmanaged {
		words += ", unmanaged"
	}
	return words
}

func resourceItem(r api.ResourceStatus, owner string) item {
	switch r.State {
	case api.ResourceRunning:
		if r.FoundStopped {
			return item{r.Name, "stopped", bad}
		}
		if r.Node != owner && owner != "" {
			return item{r.Name, "also running here", warning}
		}
		if r.Reason != "" {
			return item{r.Name, "degraded", warning}
		}
		return item{r.Name, "", good}
	case api.ResourceStopped:
		return item{r.Name, "stopped", neutral}
	case api.ResourceFailed, api.ResourceBlocked:
		return item{r.Name, "failed", bad}
	case api.ResourceStopFailed:
		return item{r.Name, "failed to stop", bad}
	}
	return item{r.Name, string(r.State), warning}
}

func serverItem(s health.Server) item {
	it := item{s.RoleText(), s.Sync, warning}
	if s.Role == replication.RoleUnknown {
		it.Name = "role unknown"
	}
	if s.Sync != "" {
		it.Name += ","
	}
	if s.Connected && s.Lag == 0 && s.Progress == "" {
		it.State += ", lag\u00a0<\u00a01s" // not to be wrapped
	}
	replicating := s.InSync && s.Connected
	if s.Error == "" && len(s.Findings) == 0 && (s.Role == replication.RolePrimary || replicating) {
		it.Tone = good
	}
	return it
}

func serverNotes(db health.Database, s health.Server) (notes []string) {
	if s.Role == replication.RolePrimary && db.Exposure != api.ExposureNone {
		notes = append(notes, db.Risk())
	}
	if s.WhyNot != "" && s.InSync {
		notes = append(notes, "cannot be promoted")
	}
	for _, path := range s.DivergedBackups {
		notes = append(notes, "backup of diverged data: "+path)
	}
	return notes
}

// obstacles says in a word or two what keeps a group off a node. The problems have the details.
var obstacles = map[placement.ReasonCode]string{
	placement.ReasonSilent: "offline", placement.ReasonNotIn: "not joined", placement.ReasonStandby: "in standby", placement.ReasonBanned: "banned",
	placement.ReasonMaintenance: "in maintenance", placement.ReasonNeeds: "check failing", placement.ReasonStrict: "check failing",
	placement.ReasonOlder: "data outdated", placement.ReasonUnfit: "data unusable", placement.ReasonApart: "anti-colocation",
	placement.ReasonNoLink: "link down", placement.ReasonWaitingFencing: "fencing pending", placement.ReasonWaitingStop: "stop not confirmed",
	placement.ReasonBootedAlone: "no contact since boot",
	placement.ReasonReady:       "ready",
}

// eligibility says whether a node that runs nothing of a group could run the group.
func eligibility(g *api.GroupStatus, node string) string {
	if node == g.Takeover && len(g.Risks) == 0 {
		return "failover target"
	}
	for _, w := range g.Why {
		switch {
		case w.Node != node:
		case w.Code == placement.ReasonReady && node == g.Takeover:
			return "failover target, at risk"
		case w.Code == placement.ReasonReady && g.Takeover == "" && g.Stranded != "":
			return "no automatic failover"
		case obstacles[w.Code] != "":
			return obstacles[w.Code]
		case w.Excludes():
			return "not eligible"
		}
	}
	return "–"
}
