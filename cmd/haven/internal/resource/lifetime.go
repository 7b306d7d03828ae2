package resource

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"haven/cmd/haven/internal/cli"
)

var (
	// lifetimeStart tells a lifetime from the name of a node.
	lifetimeStart = regexp.MustCompile(`^(lifetime=|PT?\d|\d+[a-z]*$|\d+h\d)`)
	// isoDuration is an ISO 8601 duration without years and months: P5M is more likely a typo of PT5M than five months.
	isoDuration = regexp.MustCompile(`^P(?:(\d{1,3})W)?(?:(\d{1,4})D)?(?:T(?:(\d{1,5})H)?(?:(\d{1,6})M)?(?:(\d{1,8})S)?)?$`)
	isoUnits    = []time.Duration{7 * 24 * time.Hour, 24 * time.Hour, time.Hour, time.Minute, time.Second}
	// longUnits converts the units that Pacemaker has beside Go's.
	longUnits = strings.NewReplacer("sec", "s", "min", "m", "hr", "h")
)

// parseLifetime parses the lifetime of a move as crmsh and pcs take it: PT5M, lifetime=PT5M, 5m, 5min, or seconds.
func parseLifetime(word string) (time.Duration, error) {
	text := strings.TrimPrefix(word, "lifetime=")
	var lifetime time.Duration
	if fields := isoDuration.FindStringSubmatch(text); fields != nil {
		for i, unit := range isoUnits {
			n, _ := strconv.Atoi(fields[i+1]) // a missing field is 0
			lifetime += time.Duration(n) * unit
		}
	} else {
		if strings.Trim(text, "0123456789") == "" {
			text += "s"
		}
		lifetime, _ = time.ParseDuration(longUnits.Replace(text)) // lifetime is 0 after an error
	}
	if lifetime <= 0 {
		return 0, cli.Usagef("invalid lifetime %q: expected a duration such as 5m, PT5M or P1D", word)
	}
	return lifetime, nil
}
