package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// named returns the incidents with these names, in the order of the tables.
func named(names ...string) []incident {
	return choose(incidents, regexp.MustCompile("^("+strings.Join(names, "|")+")$"), func(i incident) string { return i.name })
}

func TestLongIncidentsShareABatch(t *testing.T) {
	var got []string
	for _, b := range plan(named("service-crash", "slow-start", "backend-away-for-all"), 1, 2) {
		var names []string
		for _, p := range b {
			names = append(names, p.incident.name)
		}
		got = append(got, strings.Join(names, " "))
	}
	if want := []string{"slow-start backend-away-for-all", "service-crash"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheControlLastsAsLongAsItsBatch(t *testing.T) {
	b := plan(named("power-cut", "reboot", "planned-move"), 1, 3)[0]
	// The last of the 18 sites begins after 17 others.
	if got, want := b.control().window, shortWindow+17*stagger; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestNoise(t *testing.T) {
	b := plan(named("power-cut", "planned-move"), 1, 2)[0]
	for name, c := range map[string]struct {
		control, plannedMove []outcome
		want                 string // a part of the error
	}{
		"quiet":                  {[]outcome{{}}, []outcome{{}}, ""},
		"no lone server in rows": {[]outcome{{}}, nil, ""},
		"one failed request":     {[]outcome{{}}, []outcome{lost(1, 0)}, "lost 0.1 s in planned-move;"},
		"a silent control":       {[]outcome{lost(0, 12)}, []outcome{{}}, "lost 1.2 s in control;"},
		"the control has failed": {nil, []outcome{{}}, "its noise is unknown"},
	} {
		err := b.checkNoise(results{
			"control":      {single.name: c.control},
			"planned-move": {single.name: c.plannedMove, haven.name: {lost(5, 5)}},
			"power-cut":    {single.name: {lost(320, 320)}},
		})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestRunsOfABatchAreAddedOnceAndWithoutTheControl(t *testing.T) {
	b := plan(named("reboot"), 2, 2)[0]
	runs := []outcome{lost(1, 2), lost(3, 4)}
	measured := results{}
	measured.addRuns(results{"control": {single.name: {{}}}, "reboot": {haven.name: runs}}, b.incidents())
	if len(measured) != 1 || !slices.Equal(measured["reboot"][haven.name], runs) {
		t.Errorf("got %+v", measured)
	}
}
