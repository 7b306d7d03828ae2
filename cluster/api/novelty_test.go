package api

import "testing"

func TestFindNovelty(t *testing.T) {
	type part struct {
		Old string `json:"old"`
		Six bool   `json:"six,omitempty" since:"6"`
	}
	type whole struct {
		Parts  []part
		ByName map[string]*part
		Seven  int `json:"seven" since:"7"`
	}
	six := Novelty{Name: `the setting "six"`, Since: 6}
	for name, c := range map[string]struct {
		value whole
		want  Novelty
	}{
		"nothing new is set": {whole{Parts: []part{{Old: "x"}}, ByName: map[string]*part{"a": nil}}, Novelty{}},
		"in a list":          {whole{Parts: []part{{}, {Six: true}}}, six},
		"in a map":           {whole{ByName: map[string]*part{"a": {Six: true}}}, six},
		"the newest counts":  {whole{Parts: []part{{Six: true}}, Seven: 1}, Novelty{Name: `the setting "seven"`, Since: 7}},
	} {
		if got := FindNovelty(&c.value); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestNoveltyOfAVerb(t *testing.T) {
	const later Verb = "later"
	verbs[later] = VerbRules{Since: 7}
	defer delete(verbs, later)

	want := Novelty{Name: `the command "later"`, Since: 7}
	for _, req := range []Request{{Verb: later}, DryRunOf(Request{Verb: RequestStop}, Request{Verb: later})} {
		if got := req.Novelty(); got != want {
			t.Errorf("%s: got %+v, want %+v", req.Verb, got, want)
		}
	}
	if got := (&Request{Verb: RequestStop, Group: "web"}).Novelty(); got != (Novelty{}) {
		t.Errorf("a command of the previous release: got %+v", got)
	}
}
