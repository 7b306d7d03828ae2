package main

import (
	"slices"
	"testing"
	"time"
)

func at(ms int) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(ms))
}

func took(to string, previous, sent, acknowledged int) write {
	return write{to: to, previous: at(previous), sent: at(sent), acknowledged: at(acknowledged)}
}

func TestOverlap(t *testing.T) {
	for name, c := range map[string]struct {
		writes []write
		want   bool
	}{
		"a failover":            {[]write{took("n1", 0, 1, 2), took("n1", 2, 3, 4), took("n2", 0, 5, 6)}, false},
		"there and back":        {[]write{took("n1", 0, 1, 2), took("n2", 0, 3, 4), took("n1", 0, 5, 6)}, false},
		"a late answer":         {[]write{took("n1", 0, 1, 2), took("n2", 0, 4, 5), took("n1", 2, 3, 6)}, false},
		"the group's address":   {[]write{took("n1", 0, 1, 2), took(virtualIP, 0, 3, 4), took("n1", 2, 5, 6)}, false},
		"two primaries":         {[]write{took("n1", 0, 1, 2), took("n2", 0, 3, 4), took("n1", 2, 5, 6)}, true},
		"on after a long pause": {[]write{took("n1", 0, 1, 2), took("n1", 2, 3, 6), took("n2", 0, 7, 8), took("n1", 6, 9, 10)}, true},
	} {
		if err := checkSinglePrimary(c.writes); (err != nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOutage(t *testing.T) {
	writes := []write{took(virtualIP, 0, 1, 3), took("n2", 0, 1, 7), took(virtualIP, 0, 9, 12)}
	if got := longestOutage(writes, at(1), true); got != 9*time.Millisecond {
		t.Errorf("through the group's address: %v", got)
	}
	if got := longestOutage(writes, at(1), false); got != 6*time.Millisecond {
		t.Errorf("at the nodes: %v", got)
	}
}

func TestCompareRows(t *testing.T) {
	writes := []write{{number: 1}, {number: 2}}
	if lost := missingWrites(writes, map[int64]int{1: 1, 3: 1}); !slices.Equal(lost, writes[1:]) {
		t.Errorf("lost: %v", lost)
	}
	if checkNoDuplicates("n1", map[int64]int{1: 1, 2: 2}) == nil {
		t.Error("a doubled row is not seen")
	}
}
