package daemon

import (
	"testing"

	"haven/problem"
)

func TestOneLine(t *testing.T) {
	for _, c := range []struct {
		problem problem.Problem
		want    string
	}{
		{problem.Problem{Headline: "it is\n  wrong", Fix: "right"}, "it is wrong; right"},
		{problem.Problem{Headline: "no IPVS"}, "no IPVS"},
	} {
		if got := oneLine(c.problem); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
