package status

import (
	"time"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// writeLastRun prints the last run of a resource's job, if the resource is a timer that has had one.
func (t *statusText) writeLastRun(s api.Status, group string, r api.ResourceStatus) {
	run, _ := s.LastRun(group, r.Timer())
	if run.Invocation == "" {
		return
	}
	took := phrase.Duration(time.Duration(run.Ended-run.Began) * time.Millisecond)
	var result string
	switch {
	case run.Running:
		result = "still running"
	case run.Ended == 0:
		result = t.red("interrupted") + ", and not repeated"
	case run.Result == api.JobSucceeded:
		result = t.green("succeeded") + " after " + took
	case run.Result == api.JobResultUnknown:
		result = t.yellow("result unknown") + "; see the journal on " + run.Node
	default:
		result = t.red("FAILED") + " after " + took + " (" + run.Result + ")"
	}
	t.writeLine("        last run: %s on %s, %s", t.env.FormatTime(run.Began), run.Node, result)
}
