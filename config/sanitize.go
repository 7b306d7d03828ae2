package config

import (
	"cmp"
	"strconv"
	"strings"
)

// SanitizeName turns any text into a valid name for a cluster, a check or a fence device. It leaves
// room for the suffix that UniqueName may add.
func SanitizeName(text string) string {
	const maxLength = 60
	name := strings.Map(func(r rune) rune {
		switch {
		case 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z', '0' <= r && r <= '9', r == '.', r == '_':
			return r
		}
		return '-'
	}, text)
	name = name[:min(len(name), maxLength)]
	return cmp.Or(strings.Trim(name, "-._"), "unnamed")
}

// UniqueName returns the first of base, base-2, base-3 and so on that is not taken.
func UniqueName(base string, taken func(string) bool) string {
	name := base
	for n := 2; taken(name); n++ {
		name = base + "-" + strconv.Itoa(n)
	}
	return name
}
