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
			return quoteText(s.Subject)
		case kind == CheckUnit && s.Everywhere != "":
			return quoteText(s.Everywhere)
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
		if texts[i] = quoteText(n.Check); n.Weight != 0 {
			texts[i] = fmt.Sprintf("{ check = %s, weight = %d }", texts[i], n.Weight)
		}
	}
	return "[" + strings.Join(texts, ", ") + "]"
}
