package api

import (
	"fmt"
	"iter"
	"strings"
)

// minSummarized is the least number of similar notices that are merged.
const minSummarized = 17

// Summarize merges many notices that differ only in their group or resource into the first one,
// which names the rest in Others. Otherwise a thousand groups that move
// would push the cause out of the log, the history and the queues of the alerts.
func Summarize(notices []Notice) []Notice {
	if len(notices) < minSummarized {
		return notices
	}
	templates := make([]Notice, len(notices))
	similar := map[Notice][]string{} // the subjects of each template; nil once its summary is written
	for i, n := range notices {
		if n.Group != "" && n.Others == "" {
			templates[i] = n.template()
			similar[templates[i]] = append(similar[templates[i]], n.subject())
		}
	}

	var out []Notice
	for i, n := range notices {
		subjects, counted := similar[templates[i]]
		if len(subjects) >= minSummarized {
			others := subjects[1:]
			n.Others = strings.Join(others, " ")
			n.Text += fmt.Sprintf(" (and %d more: %s … %s)",
				len(others), strings.Join(others[:3], ", "), others[len(others)-1])
			similar[templates[i]] = nil
		} else if counted && subjects == nil {
			continue
		}
		out = append(out, n)
	}
	return out
}

// subject is GROUP or GROUP/RESOURCE.
func (n Notice) subject() string {
	if n.Resource == "" {
		return n.Group
	}
	return n.Group + "/" + n.Resource
}

// template returns the notice without its time and subject.
func (n Notice) template() Notice {
	n.Text = strings.ReplaceAll(strings.Replace(n.Text, n.subject(), "", 1), " "+n.Group, " ")
	n.Timestamp = 0
	n.Group = ""
	n.Resource = ""
	return n
}

// Groups returns the groups that a notice is about: Group, if any, and those in Others.
func (n Notice) Groups() iter.Seq[string] {
	return func(yield func(string) bool) {
		if n.Group == "" || !yield(n.Group) {
			return
		}
		for subject := range strings.FieldsSeq(n.Others) {
			group, _, _ := strings.Cut(subject, "/")
			if !yield(group) {
				return
			}
		}
	}
}
