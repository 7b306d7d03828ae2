package history

import (
	"strconv"
	"strings"
	"time"

	"haven/cmd/haven/internal/cli"
)

// nightStartHour is the hour at which a night begins.
const nightStartHour = 18

// parseSince parses the value of --since: "last night", "yesterday", "2h", "03:00", or a time as haven prints it.
func parseSince(text string, now time.Time) (time.Time, error) {
	midnight := time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, now.Location())
	word := strings.ToLower(strings.Join(strings.Fields(text), " "))
	switch word {
	case "last night":
		return midnight.AddDate(0, 0, -1).Add(nightStartHour * time.Hour), nil
	case "today":
		return midnight, nil
	case "yesterday":
		return midnight.AddDate(0, 0, -1), nil
	}

	span := strings.TrimSuffix(word, " ago")
	if days, err := strconv.Atoi(strings.TrimSuffix(span, "d")); err == nil && strings.HasSuffix(span, "d") && days >= 0 {
		return now.AddDate(0, 0, -days), nil
	}
	if d, err := time.ParseDuration(span); err == nil && d >= 0 {
		return now.Add(-d), nil
	}

	for _, layout := range []string{"2006-01-02", "2006-01-02 15:04", "2006-01-02 15:04:05"} {
		if t, err := time.ParseInLocation(layout, word, now.Location()); err == nil {
			return t, nil
		}
	}
	for _, layout := range []string{"15:04", "15:04:05"} {
		if t, err := time.Parse(layout, word); err == nil {
			t = time.Date(now.Year(), now.Month(), now.Day(), t.Hour(), t.Minute(), t.Second(), 0, now.Location())
			if t.After(now) {
				t = t.AddDate(0, 0, -1)
			}
			return t, nil
		}
	}
	return time.Time{}, cli.Usagef(`--since %q: expected "last night", yesterday, today, a duration such as 2h or 3d, or a time such as 03:00 or "%s"`,
		text, now.Format("2006-01-02 15:04"))
}
