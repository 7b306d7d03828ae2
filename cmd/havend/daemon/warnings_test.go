package daemon

import (
	"testing"

	"haven/config"
)

func TestOneLine(t *testing.T) {
	for _, c := range []struct {
		problem config.Problem
		want    string
	}{
		{config.Problem{What: "it is\n  wrong", Fix: "right"}, "it is wrong; right"},
		{config.Problem{What: "no IPVS"}, "no IPVS"},
	} {
		if got := oneLine(c.problem); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
