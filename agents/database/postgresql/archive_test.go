package postgresql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/agents/database"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/test/support/machine"
)

func TestBacklog(t *testing.T) {
	const size = 1 << 24
	name := func(id uint32, segment uint64) string { return segmentName(id, segment*size, size) }
	for _, c := range []struct {
		what string
		mark archiveMark
		h    history
		end  uint64
		want []string
	}{
		{"no backlog", archiveMark{name(1, 5), historyName(2)}, history{{1, 0}}, 5*size + 100, nil},
		{"it ends with a segment", archiveMark{name(1, 255), historyName(2)}, history{{1, 0}}, 257 * size, []string{name(1, 255), name(1, 256)}},
		{
			"the former primary had inherited it", archiveMark{name(1, 3), historyName(3)},
			history{{1, 0}, {2, 4*size + 100}, {3, 6 * size}}, 7*size + 100,
			[]string{historyName(3), name(1, 3), name(2, 4), name(2, 5), name(3, 6)},
		},
		{
			"a former primary has archived its divergent WAL", archiveMark{name(1, 9), historyName(2)},
			history{{1, 0}, {2, 4*size + 100}}, 6 * size, []string{historyName(2), name(2, 4), name(2, 5)},
		},
	} {
		if got := c.mark.backlog(c.h, walState{end: c.end, segmentSize: size}); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

// An archive that is down refuses every file. That must never make an inherited one count as a duplicate.
func TestOutageIsNoDuplicate(t *testing.T) {
	const inherited, own = "000000010000000000000005", "000000020000000000000006"
	file := filepath.Join(t.TempDir(), inherited+statusRefused)
	must(t, os.WriteFile(file, make([]byte, refusalsOfDuplicate), 0o600))
	info, err := os.Stat(file)
	must(t, err)
	later := info.ModTime().Add(time.Second)
	for _, c := range []struct {
		a    archiverState
		want string
	}{
		{archiverState{failed: own, failedAt: later}, statusRefused},
		{archiverState{failed: own, failedAt: later, archivedAt: later.Add(time.Second)}, statusQueued},
		{archiverState{failed: inherited, failedAt: later, archivedAt: later.Add(time.Second)}, statusArchived},
	} {
		if got, _ := (archiveQueue{timeline: 2}).nextStatus(info, c.a); got != c.want {
			t.Errorf("%+v: %s, want %s", c.a, got, c.want)
		}
	}
}

func housekeep(n, primary *node) {
	keeper := n.Server.(database.Housekeeper)
	n.Do("Housekeep", func(ctx context.Context) error { return keeper.Housekeep(ctx, primary.Peer) })
	n.Do("TrackArchive", func(ctx context.Context) error { return keeper.TrackArchive(ctx, primary.Peer) })
}

func walPath(n *node, name string) string { return n.Path("var/lib/postgresql/15/main/pg_wal/" + name) }

// fillSegment returns the name of a segment that it has just completed.
func fillSegment(n *node) string {
	sql(n, "insert into t values (0)")
	return sql(n, "select pg_walfile_name(pg_switch_wal())")[0][0]
}

func awaitEmptyQueue(n *node) {
	n.Until("archive", func(context.Context) error {
		housekeep(n, n)
		left, _ := filepath.Glob(walPath(n, "archive_status/*.re*"))
		if len(left) > 0 {
			time.Sleep(100 * time.Millisecond)
			return fmt.Errorf("it has not archived %v", left)
		}
		return nil
	})
}

func TestArchiveIsCompleteAfterFailover(t *testing.T) {
	var archive string
	n1, n2 := pair(t, true, func(n *node) {
		if archive == "" {
			archive = n.MakeOwnedDir("archive")
		}
		command := fmt.Sprintf("test ! -e %[1]s/down && test ! -f %[1]s/%%f && cp %%p %[1]s/%%f", archive)
		n.WriteFile("etc/postgresql/15/main/conf.d/archive.conf", "archive_mode = on\n"+pgconf.FormatLine("archive_command", command)+"\n")
	})
	awaitEmptyQueue(n1)

	t.Log("the replica does not learn that the last segment was archived")
	housekeep(n2, n1)
	duplicate := fillSegment(n1)
	awaitEmptyQueue(n1)
	must(t, n2.Join(n1))

	t.Log("the archive is down during a move")
	n1.WriteFile("archive/down", "")
	backlog := []string{fillSegment(n1), fillSegment(n1)}
	demote(n1, "n2")
	n2.Position(false)
	n2.MakePrimary()
	backlog = append(backlog, fillSegment(n2), historyName(3))
	n2.Until("report the failure", func(ctx context.Context) error {
		result, err := n2.Inspect(ctx)
		if err == nil && !strings.Contains(fmt.Sprint(result.Findings), "WAL archiving is failing") {
			return errors.New("no finding")
		}
		return err
	})

	t.Log("a new copy has none of the backlog, and its primary never returns")
	n1.Clone(n2)
	n1.Until("fetch the backlog", func(context.Context) error {
		housekeep(n1, n2)
		_, err := os.Stat(walPath(n1, backlogDir+"/"+backlog[2]))
		return err
	})
	n2.Do("Kill", n2.Service.Kill)
	must(t, os.Remove(filepath.Join(archive, "down")))
	n1.Position(false)
	n1.MakePrimary()
	awaitEmptyQueue(n1)
	for _, name := range append(backlog, duplicate) {
		want, err := os.ReadFile(walPath(n2, name))
		must(t, err)
		got, err := os.ReadFile(filepath.Join(archive, name))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("the archive's %s is missing or different: %v", name, err)
		}
	}
}

func TestArchiveGapIsAFinding(t *testing.T) {
	machine.Slow(t)
	n1, n2 := pair(t, true, func(n *node) {
		n.WriteFile(debianEtc+"/conf.d/archive.conf", "archive_mode = on\narchive_command = 'true'\nrestore_command = 'false'\n")
	})
	s := n2.Server.(*server)
	expectGap := func(text string) {
		t.Helper()
		found, err := n2.Inspect(t.Context())
		must(t, err)
		got := fmt.Sprint(found.Findings)
		if !strings.Contains(got, text) || !strings.Contains(got, "take a new base backup") {
			t.Errorf("got %s, want a gap with %q", got, text)
		}
		must(t, os.Remove(s.gapFile().Path()))
	}

	n1.Do("Kill", n1.Service.Kill)
	n2.Position(false)
	shell(t, n2, "echo 000000010000000000000001 00000002.history >$DATA/"+archiveMarkFile) // from before the copy
	n2.MakePrimary()
	expectGap("this server is missing")

	c, err := s.connect(t.Context())
	must(t, err)
	defer c.close()
	s.confirmDuplicate(t.Context(), c, historyName(2))
	expectGap("restore_command does not find it")
}
