package postgresql

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/test/support/machine"
)

const (
	debianData = "var/lib/postgresql/15/main"
	debianEtc  = "etc/postgresql/15/main"
)

func shell(t *testing.T, n *node, script string) {
	t.Helper()
	command := exec.CommandContext(t.Context(), "sh", "-ec", script)
	command.Env = append(os.Environ(), "DATA="+n.Path(debianData), "CONF="+n.Path(debianEtc), "BACKUP="+n.Path("backup"))
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// backUp makes a base backup of a primary, with its standby.signal, and without its WAL unless it says so.
func backUp(t *testing.T, n *node, withWAL bool) {
	t.Helper()
	c, err := login(t.Context(), n)
	must(t, err)
	defer c.close()
	_, err = c.rows(t.Context(), "select pg_backup_start('test', true)")
	must(t, err)
	shell(t, n, `cp -a $DATA $BACKUP || test -d $BACKUP; rm -r $BACKUP/postmaster.pid $BACKUP/pg_wal/*`)
	label, err := c.row(t.Context(), "select labelfile from pg_backup_stop(false)")
	must(t, err)
	n.WriteFile("backup/backup_label", label[0])
	if withWAL {
		shell(t, n, `cp -a $DATA/pg_wal $BACKUP`)
	}
	n.MakeOwnedDir("backup")
}

func restore(t *testing.T, n *node, script string) {
	t.Helper()
	n.Do("Kill", n.Service.Kill)
	shell(t, n, "rm -r $DATA; cp -a $BACKUP $DATA; "+script)
	n.MakeOwnedDir(debianData)
}

func startManually(n *node) {
	n.Do("Start", func(ctx context.Context) error { return n.Service.Start(ctx) })
}

func bookmark(n *node, previous string) (next string, err error) {
	n.Do("Bookmark", func(ctx context.Context) error {
		next, err = n.Bookmark(ctx, previous)
		return nil
	})
	return next, err
}

func awaitRole(n *node, role replication.Role) {
	n.Until("become a "+string(role), func(ctx context.Context) error {
		s, err := n.Observe(ctx)
		if err == nil && s.Role != role {
			return fmt.Errorf("it is %s", s.Role)
		}
		return err
	})
}

// Without recovery.signal the restored server stays on its timeline, and the replica reconnects by itself.
func TestRestoreOnTheSameTimeline(t *testing.T) {
	machine.Slow(t)
	n1, n2 := pair(t, true, func(*node) {})
	if n1.EnsureRunning(false).Empty {
		t.Error("a server with a table is empty")
	}
	backUp(t, n1, true)
	n1.Write(2)
	sql(n1, "create table undone as select generate_series(1, 2000)")
	n2.ExpectRows(1, 2)
	mark, err := bookmark(n2, "")
	must(t, err)
	_, err = bookmark(n1, mark)
	must(t, err)

	n2.Do("Stop", n2.Service.Stop)
	restore(t, n1, "rm $DATA/standby.signal $CONF/"+roleFile)
	startManually(n1)
	awaitRole(n1, replication.RolePrimary)
	if _, err := bookmark(n1, mark); !errors.Is(err, database.ErrRolledBack) {
		t.Errorf("behind its bookmark: %v", err)
	}

	startManually(n2)
	awaitRole(n2, replication.RoleReplica)
	if err := n2.Join(n1); !errors.Is(err, database.ErrDiverged) {
		t.Fatalf("Follow: %v, want ErrDiverged", err)
	}

	sql(n1, "create table more as select generate_series(1, 50000)")
	if _, err := bookmark(n1, mark); !errors.Is(err, database.ErrOverwritten) {
		t.Errorf("beyond its bookmark: %v", err)
	}
	if err := n2.Join(n1); !errors.Is(err, database.ErrDiverged) {
		t.Fatalf("Follow: %v, want ErrDiverged", err)
	}
	n2.ExpectRows(1, 2)
}

// archivingPair returns a pair that shares a WAL archive, and has one more setting. ARCHIVE in it is that directory.
func archivingPair(t *testing.T, setting string) (n1, n2 *node, archive string) {
	t.Helper()
	const archiving = "archive_mode = on\narchive_command = 'cp %p ARCHIVE/new && mv ARCHIVE/new ARCHIVE/%f'\n"
	n1, n2 = pair(t, true, func(n *node) {
		if archive == "" {
			archive = n.MakeOwnedDir("archive")
		}
		n.WriteFile(debianEtc+"/conf.d/archive.conf", strings.ReplaceAll(archiving+setting+"\n", "ARCHIVE", archive))
	})
	return n1, n2, archive
}

func TestWithAnArchive(t *testing.T) {
	machine.Slow(t)
	n1, n2, archive := archivingPair(t, "recovery_end_command = 'sleep 1000'")
	restoreLine := fmt.Sprintf("restore_command = 'cp %s/%%f %%p'", archive)
	flush := func(n *node) {
		name := sql(n, "select pg_logical_emit_message(false, '', ''::text); select pg_walfile_name(pg_switch_wal())")[0][0]
		n.Until("archive", func(context.Context) error { _, err := os.Stat(filepath.Join(archive, name)); return err })
	}
	for _, n := range []*node{n1, n2} {
		sql(n, "alter system set "+restoreLine)
	}

	t.Log("a former primary that has fetched its successor's timeline is rewound")
	n2.Position(false)
	n1.SetWaitFor()
	n1.Write(666)
	n1.Do("Kill", n1.Service.Kill)
	n2.MakePrimary()
	flush(n2)
	n2.Write(2) // a rewound server waits for a record in the primary's current segment
	shell(t, n1, "cp -p "+archive+"/00000003* $DATA/pg_wal")
	n1.EnsureRunning(true)
	n1.ExpectRows(1, 666)
	shell(t, n1, "cp -p "+archive+"/00000003* $DATA/pg_wal")
	rewind(t, n1, n2)
	n1.ExpectRows(1, 2)

	t.Log("a replica fetches from the archive what its primary no longer has, whatever recovery target is left")
	n1.Do("Stop", n1.Service.Stop)
	n1.WriteFile(debianEtc+"/conf.d/zzz.conf", "recovery_target = 'immediate'\nrecovery_target_action = 'promote'\n")
	shell(t, n1, `echo "recovery_target_name = 'x'" >>$DATA/postgresql.auto.conf; touch $DATA/recovery.signal`)
	sql(n2, "alter system set wal_keep_size = 0")
	sql(n2, "select pg_reload_conf()")
	first := sql(n2, "select pg_walfile_name(pg_current_wal_lsn())")[0][0]
	n2.Write(3)
	for exists(n2.Path(debianData + "/pg_wal/" + first)) {
		flush(n2)
		sql(n2, "checkpoint")
	}
	n1.EnsureRunning(true)
	must(t, n1.Join(n2))
	n1.ExpectRows(1, 2, 3)
	if got := sql(n1, "show restore_command")[0][0]; got != "" {
		t.Errorf("a streaming replica has the restore_command %q", got)
	}

	t.Log("an operator's point-in-time restore ends at its target, also if Haven starts it and it only pauses there")
	backUp(t, n2, false)
	n2.Write(4)
	sql(n2, "select pg_create_restore_point('here')")
	n2.Write(5)
	flush(n2)
	n1.ExpectRows(1, 2, 3, 4, 5)
	mark, err := bookmark(n1, "")
	must(t, err)
	n1.Position(false)
	restore(t, n2, `echo "recovery_target_name = 'here'" >>$DATA/postgresql.auto.conf; touch $DATA/recovery.signal`)
	n2.EnsureRunning(false)
	if _, err := n2.Detach(t.Context(), true); !errors.Is(err, database.ErrStarting) {
		t.Fatalf("Detach at the target: %v", err)
	}
	awaitRole(n2, replication.RolePrimary)
	n2.SetWaitFor()
	n2.ExpectRows(1, 2, 3, 4)
	if _, err := bookmark(n2, mark); !errors.Is(err, database.ErrRolledBack) {
		t.Errorf("Bookmark: %v", err)
	}
	if err := n1.Join(n2); !errors.Is(err, database.ErrDiverged) {
		t.Errorf("Follow: %v, want ErrDiverged", err)
	}

	t.Log("it leaves nothing behind that would stop the next start")
	n2.Write(6)
	n2.Do("Kill", n2.Service.Kill)
	n2.EnsureRunning(false)
	n2.Position(true)
	n2.ExpectRows(1, 2, 3, 4, 6)
}

// promoteTwice lets the replica n2 miss two promotions of n1 within one segment. With archiving, a promotion renames
// the last segment of the old timeline to ".partial". So n1 cannot stream its beginning, although it has all earlier ones.
func promoteTwice(n1, n2 *node) {
	n2.Do("Stop", n2.Service.Stop)
	n1.SetWaitFor()

	// This record ends in the next segment, so the replica's replay stops before the one that is missing.
	sql(n1, "select pg_logical_emit_message(false, '', repeat('x', pg_size_bytes(current_setting('wal_segment_size'))::int))")
	promoteAfterEach(n1, 2, 3)
	streamUpToGap(n1, n2)
}

// promoteAfterEach begins a new timeline after each row, and then archives the segment.
func promoteAfterEach(n1 *node, rows ...int) {
	for _, row := range rows {
		n1.Write(row)
		n1.Do("Kill", n1.Service.Kill)
		n1.EnsureRunning(false)
		n1.Position(true)
		n1.MakePrimary()
	}
	sql(n1, "select pg_switch_wal()")
	awaitEmptyQueue(n1)
}

func streamUpToGap(n1, n2 *node) {
	n2.EnsureRunning(true)

	// The replica streams only for a moment, up to the gap. If Follow misses that, it waits for stepTimeout, which is a
	// minute in these tests. The next call finds the gap.
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = n2.Follow(ctx, n1.Peer)
}

func TestTwoPromotionsInOneSegment(t *testing.T) {
	machine.Slow(t)
	t.Run("with restore_command", func(t *testing.T) {
		n1, n2, _ := archivingPair(t, "restore_command = 'cp ARCHIVE/%f %p'")
		promoteTwice(n1, n2)
		must(t, n2.Join(n1))
		n2.ExpectRows(1, 2, 3)
	})
	t.Run("without restore_command", func(t *testing.T) {
		n1, n2, _ := archivingPair(t, "")
		promoteTwice(n1, n2)
		if err := n2.Join(n1); !errors.Is(err, database.ErrNeedsCopy) {
			t.Fatalf("Follow: %v, want ErrNeedsCopy", err)
		}
		n2.Clone(n1)
		n2.ExpectRows(1, 2, 3)
	})
}

// A node keeps the segment of a timeline that another node has ended. So the replica reaches the end of its own
// timeline, and only the next one is missing.
func TestThreePromotionsInOneSegment(t *testing.T) {
	machine.Slow(t)
	n1, n2, _ := archivingPair(t, "restore_command = 'cp ARCHIVE/%f %p'")
	n2.Do("Stop", n2.Service.Stop)
	n1.SetWaitFor()
	promoteAfterEach(n1, 2, 3, 4)
	partial, err := filepath.Glob(walPath(n1, "*.partial"))
	must(t, err)
	kept := partial[len(partial)-2]
	must(t, os.Link(kept, strings.TrimSuffix(kept, ".partial")))

	streamUpToGap(n1, n2)
	must(t, n2.Join(n1))
	n2.ExpectRows(1, 2, 3, 4)
}

func TestPromotionWithABrokenRestoreCommand(t *testing.T) {
	machine.Slow(t)
	n1, n2 := pair(t, true, func(n *node) {
		n.WriteFile(debianEtc+"/conf.d/archive.conf", "restore_command = '/missing/pgbackrest %f %p'\n")
	})
	n1.Do("Kill", n1.Service.Kill)
	n2.Position(false)
	n2.MakePrimary()
	n2.ExpectRows(1)
}

func TestPromotionUsesTheArchiveOnlyForATakenTimeline(t *testing.T) {
	machine.Slow(t)
	var archive string
	n1, n2 := pair(t, true, func(n *node) {
		if archive == "" {
			archive = n.MakeOwnedDir("archive")
		}
		n.WriteFile(debianEtc+"/conf.d/archive.conf", fmt.Sprintf("restore_command = 'echo %%f >>%[1]s/calls; cp %[1]s/%%f %%p'\n", archive))
	})
	calls, err := os.ReadFile(filepath.Join(archive, "calls"))
	must(t, err)
	if string(calls) != "00000002.history\n" {
		t.Errorf("the promotion has asked an empty archive for:\n%s", calls)
	}
	if got := sql(n1, "show restore_command")[0][0]; got == "" {
		t.Error("the primary has no restore_command")
	}

	t.Log("a primary that no replica has seen has left its timeline in the archive")
	n2.Position(false)
	n1.Do("Kill", n1.Service.Kill)
	shell(t, n2, fmt.Sprintf(`{ cat $DATA/pg_wal/00000002.history; printf '2\t0/FF\tlost\n'; } >%s/00000003.history`, archive))
	n2.MakePrimary()
	if got := sql(n2, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)")[0][0]; got != "00000004" {
		t.Errorf("the new timeline is %s, want 00000004", got)
	}
	n2.ExpectRows(1)
}
