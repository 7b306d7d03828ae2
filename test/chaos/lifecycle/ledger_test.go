package main

import "testing"

func TestLedger(t *testing.T) {
	before := []group{1, 2}
	for name, c := range map[string]struct {
		edits []edit
		now   []group
		wrong bool
	}{
		"a group vanishes":               {nil, []group{1}, true},
		"an acknowledged edit is lost":   {[]edit{{3, true, true, true}, {4, true, true, true}}, []group{1, 2, 4}, true},
		"an edit without answer is lost": {[]edit{{3, true, false, true}}, before, false},
		"an edit without answer holds":   {[]edit{{3, true, false, true}}, []group{1, 2, 3}, false},
	} {
		if err := (&ledger{edits: c.edits}).verify(before, c.now); (err != nil) != c.wrong {
			t.Errorf("%s: got error %v", name, err)
		}
	}
}
