package control

import (
	"slices"
	"strings"
	"unicode"

	"haven/cluster/api"
)

// Describe formats the record with its group, node, operator and output.
func (r Record) Describe() string {
	text := r.subject() + r.Text + r.location() + r.requestedBy()
	if r.Output != "" {
		text += "; output: " + string(r.Output)
	}
	return text
}

// subject names the group, unless the sentence does.
func (r Record) subject() string {
	name := r.Group
	if name != "" && r.Resource != "" {
		name += "/" + r.Resource
	}
	mentioned := strings.Contains(r.Text, r.Group) && strings.Contains(r.Text, r.Resource)
	if name == "" || mentioned {
		return ""
	}
	return name + ": "
}

// location names the node on which something happened to a resource, unless the
// sentence does.
func (r Record) location() string {
	isSeparator := func(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) && c != '-' && c != '.' }
	if r.Node == "" || r.Resource == "" || slices.Contains(strings.FieldsFunc(r.Text, isSeparator), r.Node) {
		return ""
	}
	if r.Kind == api.NoticeStarted || r.Kind == api.NoticeStopped {
		return " on " + r.Node
	}
	return " (on " + r.Node + ")"
}

func (r Record) requestedBy() string {
	if r.By == "" || strings.Contains(r.Text, r.By) {
		return ""
	}
	return " (by " + r.By + ")"
}

// Deduplicate drops local records of failures that the cluster's log also has.
func Deduplicate(records []Record) []Record {
	return slices.DeleteFunc(slices.Clone(records), func(r Record) bool {
		failure := r.Kind == api.NoticeStartFailed || r.Kind == api.NoticeStopFailed || r.Kind == api.NoticeFailed
		return r.Index == 0 && failure && slices.ContainsFunc(records, func(x Record) bool {
			near := x.Timestamp-r.Timestamp < 10_000 && r.Timestamp-x.Timestamp < 10_000
			sameResource := x.Group == r.Group && x.Resource == r.Resource && x.Node == r.Node
			sameCause := x.Cause == r.Cause || r.Cause == ""
			return x.Index > 0 && near && sameResource && sameCause
		})
	})
}

// Record is a notice with its sequence number in this daemon's journal.
type Record struct {
	// Seq numbers the events of this daemon. It starts at 1, and again after a restart.
	Seq uint64 `json:"seq"`
	api.Notice
}

// KindMissed marks a placeholder for discarded records.
// It has the Seq of the newest of them.
const KindMissed api.NoticeKind = "missed"
