package alerts

import (
	"cmp"
	"time"

	"haven/config"
	"haven/control/health"
	"haven/internal/phrase"
	"haven/problem"
)

// conditionName has the event names for the alert of a problem and for its recovery.
type conditionName struct {
	kind         config.AlertKind
	begins, ends string
	// level, if set, replaces the level of the problem.
	level config.AlertLevel
	// part is the field that has the problem's Part, if there is one.
	part string
}

// conditionNames has the problems that scripts and filters know by a name of their own. All others are "problem" and
// "resolved", of the kind group or node.
var conditionNames = map[problem.Code]conditionName{
	"node-offline":         {kind: config.AlertNode, begins: "lost", ends: "back", level: config.AlertError},
	"node-fencing":         {kind: config.AlertNode, begins: "lost", ends: "back", level: config.AlertError},
	"node-fenced":          {kind: config.AlertNode, begins: "lost", ends: "back", level: config.AlertError},
	"node-restarting":      {begins: "crash-loop", level: config.AlertError},
	"node-duplicate":       {begins: "twin"},
	"node-lagging":         {begins: "behind", ends: "caught-up", level: config.AlertError},
	"disk-fault":           {begins: "disk", level: config.AlertError},
	"quorum-lost":          {kind: config.AlertQuorum, begins: "lost", ends: "regained"},
	"cluster-not-formed":   {kind: config.AlertQuorum, begins: "waiting"},
	"state-stalled":        {kind: config.AlertQuorum, begins: "stalled"},
	"fencing-failed":       {kind: config.AlertFencing, begins: "failed"},
	"fence-device-failing": {kind: config.AlertFencing, begins: "failed", level: config.AlertError},
	"group-blocked":        {begins: "blocked", ends: "unblocked"},
	"hook-failed":          {begins: "hook-failed"},
	"database-no-replica":  {begins: "primary-alone", ends: "in-sync"},
	"check-failing":        {kind: config.AlertCheck, begins: "failed", ends: "recovered", part: "check"},
	"server-down":          {kind: config.AlertServer, begins: "down", ends: "up", part: "server"},
	"director-no-server":   {kind: config.AlertDirector, begins: "quorum-down", ends: "quorum-up", part: "virtual"},
	"director-fallback":    {kind: config.AlertDirector, begins: "fallback-in", ends: "fallback-out", part: "virtual"},
	"director-error":       {kind: config.AlertDirector, begins: "trouble", ends: "recovered", level: config.AlertError},
	"director-no-sync":     {kind: config.AlertDirector},
}

// FromIncident returns the alert of an incident or, for a resolved incident, the RESOLVED message.
func FromIncident(x health.Incident) Event {
	p := x.Problem
	own := conditionNames[p.Code]
	level := config.AlertWarn
	if p.Level == problem.Crit {
		level = config.AlertError
	}
	e := Event{
		Kind:     cmp.Or(own.kind, defaultKind(p.Group)),
		What:     cmp.Or(own.begins, "problem"),
		Level:    cmp.Or(own.level, level),
		Code:     p.Code,
		Incident: x.ID,
		Group:    p.Group,
		Groups:   x.Groups,
		Resource: p.Resource,
		Node:     p.Node,
		Text:     p.Headline,
		At:       time.UnixMilli(x.Opened),
		Fields:   map[string]string{},
	}
	if own.part != "" {
		e.Fields[own.part] = p.Part
	}
	if e.Kind == config.AlertServer || e.Kind == config.AlertDirector {
		e.Fields["director"] = p.Resource
	}

	if x.Resolved != 0 {
		e.Resolved = true
		e.What = cmp.Or(own.ends, "resolved")
		e.Fields["since"] = e.At.Format(time.RFC3339)
		e.At = time.UnixMilli(x.Resolved)
		e.Text += " (alerted " + phrase.Duration(time.Duration(x.Resolved-x.Opened)*time.Millisecond) + " ago)"
		return e
	}
	e.Cause = p.Cause
	e.Output = p.Output
	e.Impact = p.Impact
	e.Fix = p.Fix
	e.More = x.More
	return e
}
