package replication

import (
	"testing"

	"haven/problem"
)

func TestKeyOfAFindingFollowsItsSetting(t *testing.T) {
	key := func(name, value string) problem.Key {
		reports := map[string]Report{
			"n1": {Settings: []Setting{{Name: name, Value: "a"}}},
			"n2": {Settings: []Setting{{Name: name, Value: value}}},
		}
		return Findings("db", []string{"n1", "n2"}, "n1", func(node string) Report { return reports[node] })["n2"][0].Key()
	}
	if key("timezone", "b") != key("timezone", "c") {
		t.Error("the key depends on the message")
	}
	if key("timezone", "b") == key("sql_mode", "b") {
		t.Error("two settings have one key")
	}
}
