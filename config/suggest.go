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
	return Suggest(name, names, nil, "use one of these nodes:")
}

// Suggest returns the fix for an unknown word: the closest of the known words, then head and a list of all. foreign
// maps other programs' words, in lower case, to known words, and may be nil.
func Suggest(word string, known []string, foreign map[string]string, head string) string {
	list := head + " " + strings.Join(known, ", ")
	suggestion := foreign[strings.ToLower(word)]
	if suggestion == "" {
		suggestion = Nearest(word, known)
	}
	if suggestion == "" {
		return list
	}
	return fmt.Sprintf("did you mean %q? %s", suggestion, list)
}

// Nearest returns the candidate closest to a mistyped word, or "" if none is close.
// It accepts a difference in case, or of up to two letters in a long enough word.
func Nearest(word string, candidates []string) string {
	best := ""
	distance := 3
	for _, c := range candidates {
		d := 0
		if !strings.EqualFold(c, word) {
			d = EditDistance(strings.ToLower(word), strings.ToLower(c))
		}
		if d < distance && 2*d < len(c) {
			best = c
			distance = d
		}
	}
	return best
}

// EditDistance returns the Levenshtein distance, or 100 for words too long to be names.
func EditDistance(a, b string) int {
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
