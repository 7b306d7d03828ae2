package postgresql

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"haven/agents/database/postgresql/internal/pgconf"
	"haven/test/support/machine"
)

// slowArchive is a shared archive whose command refuses duplicates, and stalls in the middle of a file on request.
type slowArchive struct {
	t   *testing.T
	dir string
}

func (a *slowArchive) configure(n *node) {
	if a.dir == "" {
		a.dir = n.MakeOwnedDir("archive")
	}
	const command = `cd %[1]s; if test -f %%f; then touch refused; exit 1; fi; cd - >/dev/null; ` +
		`{ head -c 8192 %%p; sleep $(cat %[1]s/delay || echo 0); tail -c +8193 %%p; } >%[1]s/%%f`
	n.WriteFile(debianEtc+"/conf.d/archive.conf", "archive_mode = on\n"+pgconf.FormatLine("archive_command", fmt.Sprintf(command, a.dir))+"\n")
}

// interrupt archives two segments behind the back of every mark, and returns while the archiver is busy with a third.
func (a *slowArchive) interrupt(primary *node, seconds string) (segments []string) {
	segments = []string{fillSegment(primary), fillSegment(primary)}
	primary.Until("archive", func(context.Context) error {
		_, err := os.Stat(walPath(primary, "archive_status/"+segments[1]+statusArchived))
		return err
	})
	must(a.t, os.WriteFile(filepath.Join(a.dir, "delay"), []byte(seconds), 0o644))
	segments = append(segments, fillSegment(primary))
	primary.Until("begin to archive", func(context.Context) error {
		_, err := os.Stat(filepath.Join(a.dir, segments[2]))
		return err
	})
	return segments
}

func (a *slowArchive) expectComplete(n *node, segments []string) {
	a.t.Helper()
	for _, name := range segments {
		want, err := os.ReadFile(walPath(n, name))
		must(a.t, err)
		got, err := os.ReadFile(filepath.Join(a.dir, name))
		if err != nil || !bytes.Equal(got, want) {
			a.t.Errorf("the archive has %d of the %d bytes of %s: %v", len(got), len(want), name, err)
		}
	}
	if exists(filepath.Join(a.dir, "refused")) {
		a.t.Error("a file was archived twice")
	}
}

func TestPlannedStopArchivesEachFileOnce(t *testing.T) {
	machine.Slow(t)
	archive := &slowArchive{t: t}
	n1, n2 := pair(t, true, archive.configure)
	awaitEmptyQueue(n1)
	delay := filepath.Join(archive.dir, "delay")

	t.Log("a restart waits for the current file")
	segments := archive.interrupt(n1, "1")
	l, err := n1.Server.(*server).locate()
	must(t, err)
	if _, ok := l.findArchiver(0); !ok {
		t.Error("the archiver is not found by its title")
	}
	demote(n1, "n2")
	must(t, os.Remove(delay))
	n1.EnsureRunning(false)
	n1.Position(true)
	n1.MakePrimary()
	awaitEmptyQueue(n1)
	archive.expectComplete(n1, segments)

	t.Log("a move waits for it while the primary serves")
	must(t, n2.Join(n1))
	housekeep(n2, n1)
	segments = archive.interrupt(n1, "1")
	n1.Do("PrepareDemotion", n1.PrepareDemotion)
	archive.expectComplete(n1, segments)
	must(t, os.Remove(delay))
	segments = append(segments, fillSegment(n1))
	demote(n1, "n2")
	if exists(filepath.Join(archive.dir, segments[3])) {
		t.Error("the archiver has started on another file after the preparation")
	}
	n2.Position(false)
	n2.MakePrimary()
	awaitEmptyQueue(n2)
	archive.expectComplete(n2, segments)
}
