package admission

import (
	"strings"
	"testing"

	"haven/config"
	"haven/config/haventoml"
)

func TestSecondWitnessIsToldWhy(t *testing.T) {
	text := haventoml.InitialFile("office", "n1", []string{"10.0.0.1"}, "")
	for _, n := range []config.Node{
		{Name: "n2", Addresses: []string{"10.0.0.2"}, Votes: 1},
		{Name: "w1", Addresses: []string{"10.0.0.3"}, Votes: 1, Witness: true},
	} {
		var err error
		text, err = haventoml.AddNode(text, n)
		if err != nil {
			t.Fatal(err)
		}
	}
	ad, _ := newAdmission(t, "n1", text)

	guest := config.Node{Name: "w2", Addresses: []string{"10.0.0.4"}, Votes: 1, Witness: true}
	told := ad.redactError(guest, ad.add(t.Context(), guest, "alice", nil))
	if told == nil || !strings.Contains(told.Error(), "w1 is already the witness") {
		t.Errorf("the second witness is told: %v", told)
	}
}

func TestJoiningWitnessIsQuotedNoLine(t *testing.T) {
	ad, _ := newAdmission(t, "n1", singleNode)
	guest := config.Node{Name: "apache", Addresses: []string{"10.0.0.3"}, Witness: true, Votes: 1}
	_, err := haventoml.AddNode("name = \"office\"\n[nodes]\nn1 = [\"10.0.0.1\"]\n[groups]\nweb = \"apache exec::/bin/serve::hunter2\"\n", guest)
	if err == nil || !strings.Contains(err.Error(), "hunter2") {
		t.Fatalf("the name causes no mistake that quotes the line: %v", err)
	}
	if told := ad.redactError(guest, err); told == nil || strings.Contains(told.Error(), "hunter2") {
		t.Errorf("the witness is told: %v", told)
	}
}
