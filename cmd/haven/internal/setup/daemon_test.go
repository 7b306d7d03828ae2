package setup

import (
	"strings"
	"testing"
)

func TestNextCommand(t *testing.T) {
	running := []string{"/old/havend", "--heartbeat", "/etc/ha d"}
	for _, c := range []struct{ argv, want string }{
		{"/usr/sbin/havend --verbose", "/usr/sbin/havend|--verbose"},
		{"/usr/sbin/havend --heartbeat /etc/ha d", "/usr/sbin/havend|--heartbeat|/etc/ha d"},
		{"/usr/sbin/havend $OPTIONS", "/usr/sbin/havend|--heartbeat|/etc/ha d"},
	} {
		unit := "{ path=/usr/sbin/havend ; argv[]=" + c.argv + " ; ignore_errors=no ; pid=7 }\n"
		if got := strings.Join(nextCommand(unit, running), "|"); got != c.want {
			t.Errorf("%s: got %s, want %s", c.argv, got, c.want)
		}
	}
	if got := nextCommand("", running); len(got) != 3 {
		t.Errorf("without a unit: %q", got)
	}
}

func TestRunCheckKeepsTheLinesOfTheOutput(t *testing.T) {
	err := runCheck(t.Context(), []string{"sh", "-c", `printf 'steps:\n    1. one\n    2. two\n' >&2; exit 1`})
	if want := "exit status 1\nsteps:\n    1. one\n    2. two"; err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %q, want it to end with %q", err, want)
	}
}
