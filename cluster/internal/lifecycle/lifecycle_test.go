package lifecycle

import (
	"slices"
	"testing"
)

func TestNext(t *testing.T) {
	door := Table[string, string]{
		{From: []string{"closed"}, On: "push", To: "open"},
		{From: []string{"open"}, On: "push", Ignore: true},
	}
	for _, tc := range []struct {
		phase, event, want string
		defects            []string
	}{
		{"closed", "push", "open", nil},
		{"open", "push", "open", nil},
		{"locked", "push", "locked", []string{`string("locked") neither handles nor ignores string("push")`}},
		{"closed", "pull", "closed", []string{`string("closed") neither handles nor ignores string("pull")`}},
	} {
		var defects []string
		got := door.Next(tc.phase, tc.event, func(err error) { defects = append(defects, err.Error()) })
		if got != tc.want || !slices.Equal(defects, tc.defects) {
			t.Errorf("%s in %s: got %q and %q, want %q and %q", tc.event, tc.phase, got, defects, tc.want, tc.defects)
		}
		if got := door.Next(tc.phase, tc.event, nil); got != tc.want {
			t.Errorf("%s in %s, without onDefect: got %q, want %q", tc.event, tc.phase, got, tc.want)
		}
	}
}
