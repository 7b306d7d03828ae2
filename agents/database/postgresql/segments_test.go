package postgresql

import (
	"path/filepath"
	"strings"
	"testing"

	"haven/test/support/machine"
)

func TestNoWrongSegmentHidesTheCheckpoint(t *testing.T) {
	machine.Slow(t)
	const wal = "var/lib/pgsql/15/data/pg_wal/"
	n1, n2 := pair(t, false, func(*node) {})
	n2.Position(false)
	n1.SetWaitFor()
	n1.Write(666)
	n1.Do("Kill", n1.Service.Kill)
	n2.MakePrimary()
	rewind(t, n1, n2)
	if left, _ := filepath.Glob(n1.Path(wal + "00000004*")); len(left) > 0 {
		t.Errorf("the rewind has left %v", left)
	}

	t.Log("a replica ends just after it has begun to receive a new timeline")
	n2.SetWaitFor(n1.Peer.Node)
	n2.Write(2)
	n1.ExpectRows(1, 2)
	end := n1.Position(false)
	n1.Do("Stop", n1.Service.Stop)
	h, err := (&layout{data: n1.Path(wal + "..")}).history(3)
	must(t, err)
	const size = 1 << 20
	n1.WriteFile(wal+historyName(4), append(h, timeline{4, end.Offset}).String())
	n1.WriteFile(wal+segmentName(4, end.Offset, size), strings.Repeat("\x00", size))
	n1.MakeOwnedDir(wal)
	n1.EnsureRunning(true)
	n1.ExpectRows(1, 2)
}
