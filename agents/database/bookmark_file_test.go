package database

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/replication"
	"haven/internal/nodefile"
	"haven/test/support/powercut"
)

// These are bookmarks of the two kinds of servers, as versions 0.4.0 and 0.5.0 write them.
const (
	postgresqlBookmark = `50331976 "3f1c9a0b7d2e4c68"`
	mysqlBookmark      = `"mariadb-bin.000002" 1342 "9be04d17a3c5f280" 47629`
)

func TestPinnedBookmarksAreRead(t *testing.T) {
	for content, want := range map[string]string{
		"":                                  "",
		postgresqlBookmark:                  postgresqlBookmark,
		mysqlBookmark:                       mysqlBookmark,
		"\nformat 1\n":                      "",
		postgresqlBookmark + "\nformat 1\n": postgresqlBookmark,
		mysqlBookmark + "\nformat 1\n":      mysqlBookmark,
	} {
		if got, err := parseBookmark("file", content); got != (bookmark{point: want}) || err != nil {
			t.Errorf("%q gives %+v, %v, want %q", content, got, err, want)
		}
	}
}

// A node may go back to version 0.6.0 during an upgrade, which scans the first line with these formats.
func TestPinnedBookmarksAreWritten(t *testing.T) {
	written := func(point string) string {
		b := bookmark{point: point, confirmed: 4711}
		content := formatBookmark(b)
		if read, _ := parseBookmark("file", content); content != point+"\nformat 1\nconfirmed 4711\n" || read != b {
			t.Fatalf("the file has %q", content)
		}
		return content
	}
	var position, redo uint64
	var binlog, digest string
	_, err := fmt.Sscanf(written(postgresqlBookmark), "%d %q", &position, &digest)
	if err != nil || position != 50331976 || digest != "3f1c9a0b7d2e4c68" {
		t.Errorf("PostgreSQL: got %d, %q, %v", position, digest, err)
	}
	_, err = fmt.Sscanf(written(mysqlBookmark), "%q %d %q %d", &binlog, &position, &digest, &redo)
	if err != nil || binlog != "mariadb-bin.000002" || position != 1342 || digest != "9be04d17a3c5f280" || redo != 47629 {
		t.Errorf("MySQL: got %q, %d, %q, %d, %v", binlog, position, digest, redo, err)
	}
}

// withNewerBookmark runs a test with a bookmark of a later version, and checks that the file stays as it is.
func withNewerBookmark(t *testing.T, role replication.Role, test func(f *fake)) {
	const newer = "200\nformat 2\n"
	play(t, role, func(f *fake) {
		f.set(func() { f.position = 100 })
		f.assign(replication.Task{Duty: replication.Follow, Primary: replication.On("n2")})
		files, _ := filepath.Glob(filepath.Join(f.agent.Dir, "*.bookmark"))
		if len(files) != 1 {
			t.Fatalf("the bookmarks are %q", files)
		}
		if err := os.WriteFile(files[0], []byte(newer), 0o600); err != nil {
			t.Fatal(err)
		}
		test(f)
		if content, err := os.ReadFile(files[0]); string(content) != newer {
			t.Errorf("the bookmark has become %q, %v", content, err)
		}
	})
}

func TestAServerWithANewerBookmarkIsNotElected(t *testing.T) {
	withNewerBookmark(t, replication.RoleDetached, func(f *fake) {
		f.pass(5 * time.Second)
		if r := f.report(); r.Role != replication.RoleReplica || !strings.Contains(r.Error, "a newer Haven has written") {
			t.Errorf("the replica's report is %+v", r)
		}
		f.assign(replication.Task{Duty: replication.Detach, Primary: replication.On("n2"), Identity: "one", InSync: []string{"n1"}})
		if r := f.report(); r.Index != f.index || r.Position.Known || !strings.Contains(r.Error, "a newer Haven has written") {
			t.Errorf("the candidate's report is %+v", r)
		}
	})
}

func TestAPrimaryWithANewerBookmarkKeepsRunning(t *testing.T) {
	withNewerBookmark(t, replication.RoleDetached, func(f *fake) {
		f.set(func() { f.role = replication.RolePrimary })
		f.assign(replication.Task{Duty: replication.Lead, Primary: replication.On("n1"), Identity: "one", MayBeRestored: true})
		f.pass(5 * time.Second)
		if r := f.report(); r.Role != replication.RolePrimary || r.RolledBack || r.Error != "" {
			t.Errorf("the report is %+v", r)
		}
	})
}

// Version 0.6.0 can leave an empty bookmark on every node after a blackout.
func TestADamagedBookmarkIsReportedOnceAndReplaced(t *testing.T) {
	play(t, replication.RoleDetached, func(f *fake) {
		var log strings.Builder
		f.agent.host.Log = slog.New(slog.NewTextHandler(&log, nil))
		file := filepath.Join(f.agent.Dir, "fake.bookmark")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		f.set(func() { f.position = 100 })
		f.assign(replication.Task{Duty: replication.Detach, Primary: replication.On("n2"), Identity: "one", InSync: []string{"n1"}})
		f.pass(5 * time.Second)
		if r := f.report(); !r.Position.Known || r.Error != "" {
			t.Errorf("the candidate's report is %+v", r)
		}
		f.agent.Close()
		if warnings := strings.Count(log.String(), "a restore goes unnoticed"); warnings != 1 {
			t.Errorf("the log has %d warnings: %s", warnings, &log)
		}
		if content, err := os.ReadFile(file); string(content) != "100\nformat 1\n" {
			t.Errorf("the bookmark has become %q, %v", content, err)
		}
	})
}

func TestARestoreAfterAPowerCutIsNoticed(t *testing.T) {
	disk := powercut.NewXFS(t)
	task := replication.Task{Duty: replication.Follow, Primary: replication.On("n2"), Identity: "one", InSync: []string{"n1"}}
	play(t, replication.RoleDetached, func(f *fake) {
		f.newDaemon(disk.Dir)
		f.set(func() { f.position = 100 })
		f.assign(task)
		f.pass(5 * time.Second)
		disk.SyncAnotherFile()
		survived := disk.Cut()
		if origin, err := os.ReadFile(filepath.Join(survived, "fake.origin")); string(origin) != "n2 0" {
			t.Errorf("the origin is %q, %v", origin, err)
		}

		f.newDaemon(survived)
		f.set(func() { f.position = 50 })
		task.Duty = replication.Detach
		f.assign(task)
		if r := f.report(); r.Index != f.index || r.Position.Known {
			t.Errorf("the restored server's report is %+v", r)
		}
	})
}

func TestAnUnchangedBookmarkIsNotWrittenAgain(t *testing.T) {
	play(t, replication.RolePrimary, func(f *fake) {
		f.set(func() { f.position = 100 })
		f.assign(replication.Task{Duty: replication.Lead, Primary: replication.On("n1"), Identity: "one"})
		f.pass(time.Minute)
		past := time.Unix(1, 0)
		if err := os.Chtimes(f.agent.Dir, past, past); err != nil {
			t.Fatal(err)
		}
		f.pass(time.Minute)
		if info, err := os.Stat(f.agent.Dir); err != nil || !info.ModTime().Equal(past) {
			t.Errorf("an idle primary has replaced a record: %v", err)
		}
	})
}

func TestADamagedOriginLeavesThePositionUnknown(t *testing.T) {
	at := func(offset uint64) replication.Position { return replication.Position{Known: true, Offset: offset} }
	task := assignment{Primary: replication.On("n2"), PromotedAt: at(40)}
	for origin, want := range map[string]replication.Position{"n2 40": at(100), "n1 10": at(40), "": {}} {
		file := nodefile.Durable(filepath.Join(t.TempDir(), "origin"))
		if err := file.Write([]byte(origin)); err != nil {
			t.Fatal(err)
		}
		in := &inspector{database: &database{origin: file.InBackground()}, position: at(100)}
		if got := in.watchReceived(at(100), task); got != want {
			t.Errorf("with the origin %q the position is %+v, want %+v", origin, got, want)
		}
	}
}
