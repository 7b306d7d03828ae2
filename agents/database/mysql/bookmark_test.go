package mysql

import (
	"context"
	"errors"
	"testing"
	"time"

	"haven/agents/database"
	"haven/agents/database/internal/databasetest"
	"haven/test/support/machine"
)

func TestResetHistory(t *testing.T) {
	machine.Slow(t)
	both(t, func(t *testing.T, f databasetest.Fixture) {
		nodes := handMade(t, f, 2)
		n1, n2 := nodes[0], nodes[1]
		maria := n1.Instance.Unit == "mariadb"
		primary := &server{Instance: n1.Instance}
		n1.SetWaitFor()
		joins(t, n1, n2)
		if n1.EnsureRunning(false).Empty {
			t.Error("a server with a table is empty")
		}

		t.Log("a delay and another connection are removed from a replica")
		sqlOn(n2, "stop slave", "change master to master_delay = 3600", "start slave")
		if maria {
			sqlOn(n2, "change master 'old' to master_host = '127.0.0.1', master_port = 1")
		}
		joins(t, n1, n2)
		n1.Write(2)
		n2.ExpectRows(1, 2)
		if !maria {
			return
		}
		if admin(t.Context(), n2, "start slave 'old'") == nil {
			t.Error("the connection is still there")
		}

		t.Log("a crash and a purge keep the history")
		mark, err := primary.Bookmark(t.Context(), "")
		check(t, err)
		n2.Position(false)
		n1.Do("Kill", n1.Service.Kill)
		n1.EnsureRunning(false)
		_, err = primary.Bookmark(t.Context(), mark)
		check(t, err)
		if !isPurged("bin.000009", "bin.000010") || isPurged("bin.000009", "bin.000001") {
			t.Error("a purge is not told from a reset")
		}

		t.Log("after RESET MASTER the same GTIDs are other transactions, and the replica does not follow")
		n1.MakePrimary()
		sqlOn(n1, "reset master")
		for row := 10; row < 30; row++ {
			n1.Write(row)
		}
		if _, err := primary.Bookmark(t.Context(), mark); !errors.Is(err, database.ErrRolledBack) {
			t.Fatalf("Bookmark: %v", err)
		}
		n1.Do("AcceptRollback", primary.AcceptRollback)
		if err := n2.Join(n1); !errors.Is(err, database.ErrForeign) {
			t.Fatalf("Follow: %v", err)
		}
	})
}

func TestWaitingCommitsBlockNoQuery(t *testing.T) {
	n1 := handMade(t, mariaDB(t), 2)[0]
	primary := &server{Instance: n1.Instance}
	n1.SetWaitFor("n2") // its replication is not Haven's, so it acknowledges nothing
	mark, err := primary.Bookmark(t.Context(), "")
	check(t, err)

	first := waiting(t, n1, 2)
	second := waiting(t, n1, 3)
	says(n1, "select count(*) from information_schema.processlist where info like 'insert%' and time_ms > 200", "2")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err = primary.Bookmark(ctx, mark)
	check(t, err)
	if _, err := primary.Inspect(ctx); !errors.Is(err, errCommitsWait) {
		t.Errorf("Inspect: %v", err)
	}

	n1.SetWaitFor()
	check(t, <-first)
	check(t, <-second)
	_, err = primary.Inspect(t.Context())
	check(t, err)
}
