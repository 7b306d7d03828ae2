package ipvs

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink/nl"
)

// daemonMessage builds the message in which the kernel lists a sync daemon.
func daemonMessage(r Role, d Daemon) []byte {
	a := daemonAttr(r)
	a.AddRtAttr(attrDaemonInterface, nl.ZeroTerminated(d.Interface))
	a.AddRtAttr(attrDaemonID, nl.Uint32Attr(uint32(d.ID)))
	return slices.Concat((&nl.Genlmsg{Command: cmdNewDaemon, Version: 1}).Serialize(), a.Serialize())
}

func TestParseDaemon(t *testing.T) {
	var s Sync
	for _, m := range [][]byte{daemonMessage(Master, Daemon{"eth0", 7}), daemonMessage(Backup, Daemon{"eth1", 255})} {
		if err := parseDaemon(m, &s); err != nil {
			t.Fatal(err)
		}
	}
	if want := "master interface eth0, id 7; backup interface eth1, id 255"; s.String() != want {
		t.Errorf("got %s, want %s", s, want)
	}
	m := daemonMessage(Master, Daemon{"eth0", 7})
	for n := range m {
		var cut Sync
		if err := parseDaemon(m[:n], &cut); err == nil && cut.Master != nil && *cut.Master == (Daemon{"eth0", 7}) {
			t.Errorf("%d of %d bytes were parsed as a complete message", n, len(m))
		}
	}
}

func FuzzDaemon(f *testing.F) {
	f.Add(daemonMessage(Master, Daemon{"eth0", 7}))
	f.Add(daemonMessage(Backup, Daemon{"", 0}))
	f.Add([]byte{1, 1, 0, 0, 4, 0, 3, 128})
	f.Fuzz(func(t *testing.T, message []byte) {
		var s Sync
		if parseDaemon(message, &s) != nil {
			return
		}
		for _, r := range []Role{Master, Backup} { // a parsed daemon survives a round trip
			var again Sync
			if d := s.Of(r); d == nil {
				continue
			} else if err := parseDaemon(daemonMessage(r, *d), &again); err != nil || *again.Of(r) != *d {
				t.Errorf("%s %q comes back as %q, %v", r, *d, again, err)
			}
		}
	})
}
