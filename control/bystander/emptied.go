package bystander

import (
	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/internal/process"
	"haven/problem"
)

// Tables are bystanders too: an operator who names a database expects it to be down for a moment, but not to lose rows.

// FindEmptied returns the predicted stops of primaries that can empty tables. Tables whose problem is acknowledged do not
// count. before is the status without the command.
func FindEmptied(before api.Status, changes []api.Transition) (stops []Stop) {
	holders := NewHolders(&before)
	for _, x := range changes {
		for _, resource := range x.Stops {
			g := holders.Of(x, resource)
			if g.Database == nil || g.Database.Resource != resource || !mayBeServing(before, g, resource) {
				continue
			}
			var findings []problem.Problem
			for _, server := range g.Database.Servers {
				findings = append(findings, server.Findings...)
			}
			stops = append(stops, Emptied(before, g, findings)...)
		}
	}
	return stops
}

// Emptied returns a stop of a group's database for each of its findings that names tables which the stop can empty, unless
// the finding is acknowledged.
func Emptied(s api.Status, g api.GroupStatus, findings []problem.Problem) (stops []Stop) {
	for _, f := range findings {
		if _, acknowledged := s.AcknowledgementOf(f); replication.NamesEmptiedTables(f) && !acknowledged {
			stops = append(stops, Stop{Resources: []string{ID(g.Name, g.Database.Resource)}, Cause: "this can empty " + process.Printable(string(f.Output))})
		}
	}
	return stops
}

// EmptiedWarning describes the results of FindEmptied or Emptied for a confirmation, in whole lines. It returns "" if there
// are none.
func EmptiedWarning(stops []Stop) string {
	if len(stops) == 0 {
		return ""
	}
	text := "This would stop a database with tables that do not keep their rows:\n"
	for _, stop := range stops {
		text += "  " + stop.String() + "\n"
	}
	return text + "To keep the rows, convert those tables first; haven status shows how.\n"
}
