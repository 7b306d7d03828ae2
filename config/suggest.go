package config

import (
	"fmt"
	"strings"
)

// SuggestNode lists the nodes that can run groups, after suggesting the closest name.
func SuggestNode(nodes []Node, name string) string {
	var names []string
	for _, n := range nodes {
		if !n.Witness {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return "define the nodes first"
	}
	if suggestion := Nearest(name, names); suggestion != "" {
		return fmt.Sprintf("did you mean %q? use one of these nodes: %s", suggestion, strings.Join(names, ", "))
	}
	return "use one of these nodes: " + strings.Join(names, ", ")
}

// Nearest returns the candidate closest to a mistyped word, or "" if none is close.
// It accepts a difference in case, or of up to two letters in a long enough word.
func Nearest(word string, candidates []string) string {
	best := ""
	distance := 3
	for _, c := range candidates {
		d := 0
		if !strings.EqualFold(c, word) {
			d = editDistance(strings.ToLower(word), strings.ToLower(c))
		}
		if d < distance && 2*d < len(c) {
			best = c
			distance = d
		}
	}
	return best
}

// editDistance returns the Levenshtein distance, or 100 for words too long to be names.
func editDistance(a, b string) int {
	if len(a) > 100 || len(b) > 100 {
		return 100
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j+1]+1, row[j]+1)
		}
	}
	return row[len(b)]
}
