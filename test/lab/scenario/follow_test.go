package scenario

import (
	"reflect"
	"testing"

	"haven/convert/changeover"
)

// What a plan prints is what follow does.
func TestInstructions(t *testing.T) {
	text := "warning: a line\n      of a file\n" + changeover.Plan{
		Steps: []changeover.Step{
			{Description: "Copy: now.", Commands: []string{"one", "two"}, Impact: "Nothing."},
			{Description: "Start.", Nodes: []string{"n1", "n2", "n3"}, Commands: []string{"three"}},
		},
		Rollback: []changeover.Step{{Description: "Stop.", Nodes: []string{"n2"}, Commands: []string{"four"}}},
	}.String()
	for title, want := range map[string][]instruction{
		planTitle: {
			{" 1. On this machine: Copy: now.", []string{"c1"}, []string{"one", "two"}},
			{" 2. On n1, n2 and n3: Start.", []string{"n1", "n2", "n3"}, []string{"three"}},
		},
		rollbackTitle: {{" 1. On n2: Stop.", []string{"n2"}, []string{"four"}}},
	} {
		if got := parsePlan(text, title, "c1"); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %q", title, got)
		}
	}
}
