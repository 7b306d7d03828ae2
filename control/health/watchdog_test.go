package health

import (
	"strings"
	"testing"
	"time"
)

func TestWatchdogTimeout(t *testing.T) {
	for name, c := range map[string]struct {
		deadtime, timeout time.Duration
		waits             bool
		advice            string // the timeout to set; empty if the status is OK
	}{
		"the long timeout":                   {2 * time.Second, 30 * time.Second, false, ""},
		"the short timeout":                  {2 * time.Second, 5 * time.Second, true, ""},
		"a timeout that an operator chose":   {2 * time.Second, 10 * time.Second, true, ""},
		"a raised deadtime":                  {15 * time.Second, 5 * time.Second, false, "30s"},
		"a raised deadtime with a service":   {4 * time.Second, 5 * time.Second, true, "8s"},
		"a new service":                      {2 * time.Second, 30 * time.Second, true, "5s"},
		"a new service with a long deadtime": {15 * time.Second, 30 * time.Second, true, ""},
	} {
		s := pair()
		s.Deadtime = c.deadtime.Milliseconds()
		s.Nodes[0].Watchdog = c.timeout.Milliseconds()
		s.Groups[0].WaitsForWatchdog = c.waits
		problems := Assess(s, nil).Problems
		if c.advice == "" && len(problems) > 0 {
			t.Errorf("%s: %+v", name, problems)
		}
		if c.advice != "" && (len(problems) != 1 || !strings.Contains(problems[0].Fix, "watchdog.timeout="+c.advice+"\n")) {
			t.Errorf("%s: want the advice %s, got %+v", name, c.advice, problems)
		}
	}
}
