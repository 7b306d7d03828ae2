package changeover

import (
	"cmp"
	"strconv"
	"strings"
)

// Name turns any text into a name that Haven accepts for a cluster, a check or a fence device. It leaves room for Unique.
func Name(text string) string {
	name := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' {
			return r
		}
		return '-'
	}, text)
	return cmp.Or(strings.Trim(name[:min(len(name), 60)], "-._"), "unnamed")
}

// Unique returns name, with a number at its end if it is taken.
func Unique(name string, taken func(string) bool) string {
	for base, n := name, 2; taken(name); n++ {
		name = base + "-" + strconv.Itoa(n)
	}
	return name
}
