package config

import (
	"fmt"
	"strings"
)

// subjectKey is the key that holds the Subject of a check of the given type. With other
// types, unit names the unit that Haven keeps running.
func subjectKey(kind CheckType) row[ServiceCheck] {
	return custom[ServiceCheck]{name: string(kind), format: func(s *ServiceCheck) string {
		switch {
		case s.Type == kind && s.Subject != "":
			return Quote(s.Subject)
		case kind == CheckUnit && s.Everywhere != "":
			return Quote(s.Everywhere)
		}
		return ""
	}}
}

func formatEverywhere(s *ServiceCheck) string {
	if s.Everywhere == "" {
		return ""
	}
	return "true"
}

func formatNeeds(needs []Need) string {
	texts := make([]string, len(needs))
	for i, n := range needs {
		texts[i] = formatReference("check", n.Check, n.Weight, n.Strict)
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

// formatReference writes an entry that table.references reads.
func formatReference(noun, name string, weight int, strict bool) string {
	all := settings{{noun, Quote(name)}}
	if weight != 0 {
		all = append(all, setting{"weight", fmt.Sprint(weight)})
	}
	if strict {
		all = append(all, setting{"strict", "true"})
	}
	if len(all) == 1 {
		return Quote(name)
	}
	return all.inline()
}
