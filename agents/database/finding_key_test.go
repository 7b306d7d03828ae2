package database

import "testing"

func TestAnotherSettingOrTableIsAnotherFinding(t *testing.T) {
	unprepared := func(line string) string {
		return unfitFindings("db", []Setting{{Line: "fsync = on"}, {Line: line}})[0].Part
	}
	if unprepared("a = 1") == unprepared("b = 1") {
		t.Error("two sets of settings have one part")
	}
	memory := func(tables ...string) string { return Volatile{Memory: tables}.findings()[0].Part }
	if memory("a") == memory("a", "b") || memory("a", "b") != memory("b", "a") {
		t.Error("the part does not follow the set of tables")
	}
}
