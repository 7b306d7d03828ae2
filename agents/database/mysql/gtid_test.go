package mysql

import "testing"

func TestHistory(t *testing.T) {
	for _, c := range []struct {
		text, other, beyond string
		size, own           uint64
	}{
		{text: ""},
		{text: "0-1-42", other: "0-1-42,0-2-50", size: 42, own: 42},
		{text: "0-1-42,0-2-40,5-2-3", other: "0-1-41,0-2-50", beyond: "0-1-42,5-2-3", size: 45, own: 42},
		{text: "0-2-7,0-2-9", other: "0-1-9", beyond: "0-2-9", size: 9},
		{text: "1:1-5:7,\nb:3,1:4-6", other: "1:1-9", beyond: "b:3-3", size: 8, own: 7},
		{text: "1:1-2:tag:1-3", other: "1:1-9", beyond: "1:tag:1-3", size: 5, own: 5},
	} {
		h, err := parseGTIDSet(c.text)
		check(t, err)
		other, err := parseGTIDSet(c.other)
		check(t, err)
		if h.size() != c.size || h.countFrom("1") != c.own || h.notIn(other).String() != c.beyond {
			t.Errorf("%q: size %d, own %d, beyond %q", c.text, h.size(), h.countFrom("1"), h.notIn(other))
		}
	}
	if _, err := parseGTIDSet("0-1"); err == nil {
		t.Error("half a GTID is accepted")
	}
}
