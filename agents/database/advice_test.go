package database

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/cluster/replication"
)

// advises lets Follow return an error, and checks how the fix then begins.
func (f *fake) advises(follow error, want string) {
	f.t.Helper()
	f.set(func() { f.errs["Follow"] = follow })
	f.pass(time.Minute)
	if r := f.report(); !strings.HasPrefix(r.Fix, want) {
		f.t.Errorf("the fix for %q is %q, want %q", r.Error, r.Fix, want)
	}
	if r := f.report(); r.NeedsCopy != (want != "") {
		f.t.Errorf("NeedsCopy is %v with the fix %q", r.NeedsCopy, r.Fix)
	}
}

func TestACopyThatHasNotHelpedIsNotSimplyAdvisedAgain(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		f.assign(followN2)
		f.advises(ErrOwnWrites, "dump the rows")
		f.advises(ErrNeedsCopy, "haven database copy db")

		f.set(func() { f.errs["PlanCopy"] = errors.New("another version") })
		f.beginCopy()
		f.work(nil)
		f.advises(ErrNeedsCopy, "correct the cause of the failed copy")
		if r := f.report(); !strings.Contains(r.Error+string(r.Output), "another version") {
			f.t.Errorf("the report lacks the refusal: %+v", r)
		}

		f.set(func() { f.errs["PlanCopy"] = nil })
		f.beginCopy()
		f.work(func() error { return nil })
		f.advises(ErrNeedsCopy, "find and correct the cause")

		f.advises(nil, "")
		f.pass(copyProbation)
		f.advises(ErrNeedsCopy, "haven database copy db")
	})
}

func TestTheNextCopyKeepsACorrectedKey(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		key := filepath.Join(f.dirs[0], "tls", "key")
		copyWith := func(content string, result error) {
			if err := errors.Join(os.Mkdir(filepath.Dir(key), 0o700), os.WriteFile(key, []byte(content), 0o600)); err != nil {
				f.t.Fatal(err)
			}
			f.beginCopy()
			f.work(func() error { return result })
		}
		f.assign(followN2)
		copyWith("wrong", ErrUnreadable)
		f.advises(nil, "correct the cause of the failed copy")
		copyWith("right", nil)
		if got, err := os.ReadFile(key); string(got) != "right" {
			f.t.Errorf("the key is %q: %v", got, err)
		}
	})
}

func TestOnlyTheLastPrimarysHistoryCountsAsReceived(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		f.set(func() { f.inspection.Received = replication.Position{Known: true, Offset: 90} })
		task := followN2
		task.PromotedAt = replication.Position{Known: true, Offset: 50}
		for _, want := range []uint64{90, 50} {
			f.assign(task)
			f.pass(time.Minute)
			if got := f.report().Received.Offset; got != want {
				f.t.Errorf("with the primary on %s it reports %d, want %d", task.Primary, got, want)
			}
			task.Primary = replication.On("n3") // which it cannot follow
		}
	})
}

func TestAnEarlierTermOfThePrimaryDoesNotCountAsReceived(t *testing.T) {
	play(t, replication.RoleReplica, func(f *fake) {
		f.set(func() { f.inspection.Received = replication.Position{Known: true, Offset: 90} })
		task := followN2
		task.PromotedAt = replication.Position{Known: true, Offset: 50}
		f.assign(task)
		f.pass(time.Minute)

		task.Duty = replication.Detach
		task.PromotedAt.Offset = 70
		f.assign(task)
		f.pass(time.Minute)
		if got := f.report().Received.Offset; got != 70 {
			f.t.Errorf("the server reports %d, want 70", got)
		}
	})
}

func TestOnlyTheOutputNamesVolatileTables(t *testing.T) {
	tables := []string{"app.cards"}
	for _, p := range (Volatile{Emptied: tables, Memory: tables, NonTransactional: tables}).findings() {
		if strings.Contains(p.Headline+p.Cause+p.Fix, "app.cards") || p.Output != "app.cards" {
			t.Errorf("%+v", p)
		}
	}
}
