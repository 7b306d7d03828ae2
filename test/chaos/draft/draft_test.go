package draft

import (
	"slices"
	"strings"
	"testing"
)

func TestValidResources(t *testing.T) {
	parse := func(text string) (lines []Line) {
		for line := range strings.SplitSeq(text, ",") {
			words := strings.Fields(line)
			lines = append(lines, Line{Name: words[0], Resources: words[1:]})
		}
		return lines
	}
	nodeOf := func(word string) string { return word[1:] } // a1 runs on node 1
	tests := []struct{ name, before, after, want string }{
		{"rename", "A a1 b1", "B a1 b1", "a1 b1"},
		{"merge on one node", "A a1, B b1", "B a1 b1", "a1 b1"},
		{"merge across nodes", "A a1, B b2", "A a1 b2", "a1"},
		{"merge behind a resource that moves", "A a1, B b2", "B a1 b2", ""},
		{"split", "A a1 b1", "A a1, B b1", "a1 b1"},
		{"reorder", "A a1 b1 c1", "A a1 c1 b1", "a1"},
		{"delete", "A a1 b1 c1, B d2", "A a1 c1", "a1"},
	}
	for _, tt := range tests {
		got := ValidResources(parse(tt.before), parse(tt.after), nodeOf)
		if slices.Sort(got); strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %v are valid, want %q", tt.name, got, tt.want)
		}
	}
}
