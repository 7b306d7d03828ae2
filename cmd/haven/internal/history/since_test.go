package history

import (
	"testing"
	"time"
)

func TestSince(t *testing.T) {
	zone := time.FixedZone("CET", 3600)
	now := time.Date(2026, 3, 1, 9, 30, 0, 0, zone)
	for text, want := range map[string]string{
		"last night": "2026-02-28 18:00:00", " Last  Night ": "2026-02-28 18:00:00", "yesterday": "2026-02-28 00:00:00", "today": "2026-03-01 00:00:00",
		"2h": "2026-03-01 07:30:00", "90m ago": "2026-03-01 08:00:00", "3d": "2026-02-26 09:30:00",
		"03:00": "2026-03-01 03:00:00", "22:15": "2026-02-28 22:15:00", "03:00:07": "2026-03-01 03:00:07",
		"2026-02-27": "2026-02-27 00:00:00", "2026-02-27 04:05": "2026-02-27 04:05:00", "2026-02-27 04:05:06.789": "2026-02-27 04:05:06",
		"": "", "-2h": "", "-3d": "", "soon": "", "25:00": "", "2026-02-30": "",
	} {
		got, err := parseSince(text, now)
		if want == "" {
			if err == nil {
				t.Errorf("%q is %v", text, got)
			}
		} else if err != nil || got.Format(time.DateTime) != want || got.Location() != zone {
			t.Errorf("%q is %v, %v; want %s", text, got, err, want)
		}
	}
}
