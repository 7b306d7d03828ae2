package drbd

import (
	"io"
	"testing"

	"golang.org/x/sys/unix"

	"haven/agents"
)

// records is a kernel log that ends. An empty record stands for those that were overwritten.
type records []string

func (r *records) Read(buffer []byte) (int, error) {
	if len(*r) == 0 {
		return 0, io.EOF
	}
	next := (*r)[0]
	*r = (*r)[1:]
	if next == "" {
		return 0, unix.EPIPE
	}
	return copy(buffer, next), nil
}

func TestFailedDisksAreReportedAtOnce(t *testing.T) {
	for record, want := range map[string]int{
		"6,812,90121,-;block drbd0: disk( UpToDate -> Failed ) \n":                     1,
		"6,813,90122,-;drbd r0/0 drbd0: disk( UpToDate -> Failed ) [local-io-error]\n": 1,
		"6,814,90123,-;block drbd0: pdsk( Failed -> Diskless ) \n":                     1,
		"": 1,
		"6,815,90124,-;block drbd0: disk( Diskless -> Attaching ) \n": 0,
		"6,816,90125,-;bond0: link -> Failed\n":                       0,
	} {
		got := 0
		reportFailedDisks(&records{record}, func() { got++ })
		if got != want {
			t.Errorf("%q has caused %d samples, want %d", record, got, want)
		}
	}
}

func TestOwnerWithoutACompleteCopyKeepsRunning(t *testing.T) {
	for _, states := range []string{
		"cs:WFConnection ro:Primary/Unknown ds:Diskless/Outdated",
		"cs:Connected ro:Primary/Secondary ds:Diskless/Inconsistent",
		"cs:WFConnection ro:Primary/Unknown ds:Inconsistent/DUnknown",
	} {
		h := newKeptHost(t, "")
		h.state(states + " C s---d-")
		report := h.daemon.Monitor(t.Context(), h.call())
		state := h.daemon.CopyState(t.Context(), h.call())
		if report.Outcome != agents.Soft || !state.Suspended {
			t.Errorf("%s: the monitor says %s, and the copy is %+v", states, report.Outcome, state)
		}
	}
}
