package postgresql

import (
	"strings"
	"testing"
)

const (
	readyLine  = "2027-01-06 06:00:00.000 UTC [700] LOG:  database system is ready to accept connections\n"
	killedLine = "2027-01-06 06:10:00.000 UTC [700] LOG:  server process (PID 812) was terminated by signal 9: Killed\n" +
		"2027-01-06 06:10:00.000 UTC [700] DETAIL:  Failed process was running: select 'CANARY'\n"
	standbyLine = "2027-01-06 06:10:01.000 UTC [700] LOG:  database system is ready to accept read-only connections\n"
)

func TestFirstCrash(t *testing.T) {
	for name, c := range map[string]struct{ log, want string }{
		"a killed backend":         {readyLine + killedLine + standbyLine, "server process (PID 812) was terminated by signal 9: Killed"},
		"before the promotion":     {killedLine + readyLine + standbyLine, ""},
		"a panic causes the abort": {readyLine + "PANIC:  could not write to file\n" + killedLine, "PANIC:  could not write to file"},
		"a clean restart": {
			readyLine + `LOG:  background worker "logical replication launcher" (PID 9) exited with exit code 1` + "\n" + standbyLine, "",
		},
	} {
		if got := firstCrash(serverEvents(c.log)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestServerEventsQuoteNoData(t *testing.T) {
	log := killedLine + `[9] app@app ERROR:  invalid input syntax for type integer: "CANARY"
[9] app@app STATEMENT:  insert into notes values ('LOG:  CANARY',
	'LOG:  CANARY')
[9] app@app LOG:  duration: 2.1 ms  statement: select 'CANARY'
[9] app@app LOG:  execute <unnamed>: select 'CANARY'
[9] app@app LOG:  statement: alter role app password 'CANARY'
`
	events := serverEvents(log)
	if len(events) != 1 || strings.Contains(events[0], "CANARY") {
		t.Errorf("the events are %q", events)
	}
}
