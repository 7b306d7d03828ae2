package history

import (
	"testing"
	"time"
)

func FuzzSince(f *testing.F) {
	for _, seed := range []string{"last night", "2h ago", "3d", "03:00", "2026-01-02 03:04:05"} {
		f.Add(seed)
	}
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		if since, err := parseSince(text, now); err != nil && !since.IsZero() {
			t.Errorf("%v and %v", since, err)
		}
	})
}
