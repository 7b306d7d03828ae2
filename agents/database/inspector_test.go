package database

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/problem"
)

var leadWithN2 = replication.Task{Duty: replication.Lead, Primary: replication.On("n1"), WaitFor: []string{"n2"}, InSync: []string{"n2"}}

func (f *fake) finds(want string) {
	f.t.Helper()
	var got []string
	for _, x := range f.report().Findings {
		got = append(got, fmt.Sprintf("%s: %s | %s", x.Code, x.Cause, x.Fix))
	}
	if got := strings.Join(got, "\n"); got != want {
		f.t.Errorf("findings:\n%s\nwant:\n%s", got, want)
	}
}

// Unfit settings are reported whether prepare can fix them or not, although the server replicates.
func TestUnfitSettingsAreFindings(t *testing.T) {
	for role, task := range map[replication.Role]replication.Task{
		primary: leadWithN2, detached: {Duty: replication.Follow, Primary: replication.On("n2")},
	} {
		play(t, role, func(f *fake) {
			f.assign(task)
			f.pass(time.Minute)
			f.set(func() {
				f.inspection.Unfit = []Setting{
					{Reason: "no section", Line: "[s]", File: "f", Preamble: true},
					{Reason: "it starts at boot", Line: "manual", File: "f"},
					{Reason: "it is deaf", Line: "bind *", File: "f", Code: replication.BreaksFailover},
					{Reason: "it filters", Fix: "remove it", Code: replication.LosesWrites},
				}
			})
			f.pass(3 * time.Second)
			f.finds("database-loses-writes: it filters | remove it\n" +
				"database-breaks-failover: it is deaf (add `bind *` to f), and 1 more unsafe setting | haven database prepare db")
			f.set(func() { f.inspection = Inspection{} })
			f.pass(3 * time.Second)
			f.finds("")
		})
	}
}

func TestFindingsAreBoundedAndStable(t *testing.T) {
	play(t, primary, func(f *fake) {
		password := strings.Repeat("0", 32)
		f.set(func() {
			for i := range 20 {
				f.inspection.Findings = append(f.inspection.Findings, problem.Problem{Cause: fmt.Sprint(i, strings.Repeat("x", 5000))})
			}
			f.inspection.Findings[19] = problem.Problem{Code: replication.LosesWrites, Output: diag.Output("a\n" + password)}
		})
		f.assign(leadWithN2)
		f.pass(5 * time.Second)
		found := f.report().Findings
		if len(found) != replication.MaxFindings || found[0].Output != "a REMOVED" || len(found[1].Cause) > 2*maxFindingText {
			t.Fatalf("%+v", found)
		}

		var reports int
		f.set(func() {
			reports = len(f.reports)
			f.errs["Inspect"] = errors.New("too busy")
		})
		f.pass(failureTimeout / 2)
		f.set(func() {
			if len(f.reports) != reports {
				t.Errorf("a failed inspection has changed the report: %+v", f.reports[reports:])
			}
		})
	})
}

func TestAHungInspectionDelaysNoElection(t *testing.T) {
	play(t, detached, func(f *fake) {
		f.set(func() { f.hangs["Inspect"] = true })
		f.assign(replication.Task{Duty: replication.Follow, Primary: replication.On("n2")})
		f.pass(time.Second)
		f.assign(replication.Task{Duty: replication.Detach, Primary: replication.On("n2")})
		if !f.report().Position.Known {
			t.Errorf("%+v", f.report())
		}
	})
}

func TestValidationRunsOnlyAfterAChange(t *testing.T) {
	play(t, primary, func(f *fake) {
		runs := 0
		validation := func(key string, findings ...problem.Problem) {
			f.set(func() {
				f.inspection.Validation = Validation{Key: key, Run: func(context.Context) ([]problem.Problem, error) {
					runs++
					return findings, nil
				}}
			})
			f.pass(time.Minute)
		}
		f.assign(leadWithN2)
		validation("a", problem.Problem{Code: replication.Degrades, Cause: "a typo"})
		f.finds("database-degrades: a typo | ")
		validation("b")
		f.finds("")
		if runs != 2 {
			t.Errorf("%d runs", runs)
		}
	})
}

func TestHangingCommits(t *testing.T) {
	play(t, primary, func(f *fake) {
		expect := func(after time.Duration, want bool, when string) {
			t.Helper()
			f.pass(after)
			if f.report().CommitsHang != want {
				t.Errorf("%s: %+v", when, f.report())
			}
		}
		f.assign(leadWithN2)
		for i := range 10 {
			f.set(func() { f.commits = &Commits{Synchronous: true, Waits: []string{fmt.Sprint(i)}} })
			expect(5*time.Second, false, "commits always wait, but make progress")
		}
		expect(10*time.Second, true, "they make none")
		f.set(func() { f.commits = nil })
		expect(3*time.Second, false, "they are released")

		f.set(func() { f.errs["WaitFor"] = errors.New("no reload") })
		f.assign(replication.Task{Duty: replication.Lead, Primary: replication.On("n1")})
		expect(5*time.Second, false, "the release has just failed")
		expect(10*time.Second, true, "it keeps failing")
	})
}

func TestCommitsThatDoNotWaitAreAFinding(t *testing.T) {
	play(t, primary, func(f *fake) {
		f.assign(leadWithN2)
		f.pass(time.Minute)
		f.finds("")
		f.set(func() { f.commits = &Commits{} })
		f.pass(3 * time.Second)
		if got := f.report().Findings; len(got) == 0 || got[0].Code != replication.LosesWrites {
			t.Errorf("%+v", f.report())
		}
	})
}

func TestFailingInspection(t *testing.T) {
	play(t, primary, func(f *fake) {
		f.set(func() { f.inspection.Findings = []problem.Problem{{Code: replication.Advisory, Cause: "old"}} })
		f.assign(leadWithN2)
		f.pass(5 * time.Second)
		f.set(func() {
			f.inspection.Findings = []problem.Problem{{Code: replication.LosesWrites, Cause: "new"}}
			f.errs["Inspect"] = errors.New("permission denied")
		})
		f.pass(5 * time.Second)
		f.finds("database-loses-writes: new | \ndatabase-advisory: old | ")

		f.pass(failureTimeout)
		if found := f.report().Findings; len(found) != 3 || found[1].Code != replication.Degrades || found[1].Output != "permission denied" {
			t.Errorf("%+v", found)
		}
		f.set(func() { f.errs["Inspect"] = nil })
		f.pass(5 * time.Second)
		f.finds("database-loses-writes: new | ")
	})
}

// Validate returns the findings of the fake's validation.
func (f *fake) Validate(ctx context.Context) ([]problem.Problem, error) {
	var v Validation
	f.set(func() { v = f.inspection.Validation })
	if v.Run == nil {
		return nil, nil
	}
	return v.Run(ctx)
}

func TestAFailedBootNamesTheConfigurationError(t *testing.T) {
	play(t, replication.RoleStopped, func(f *fake) {
		f.set(func() {
			f.errs["Boot"] = diag.New("its job failed")
			f.inspection.Validation.Run = func(context.Context) ([]problem.Problem, error) {
				return []problem.Problem{{Cause: "line 1 has an error", Output: "syntax error", Fix: "correct line 1"}}, nil
			}
		})
		f.assign(replication.Task{Duty: replication.Follow, Primary: replication.On("n2")})
		f.pass(time.Minute)
		f.finds("database-breaks-failover: line 1 has an error | correct line 1; Haven then starts the server")
		if r := f.report(); r.Error != "the server failed to start: line 1 has an error" || r.Output != "syntax error" {
			t.Errorf("%+v", r)
		}

		f.set(func() { f.inspection = Inspection{} })
		f.pass(2 * maxBootBackoff)
		f.finds("")
		if r := f.report(); r.Error != "the server failed to start: its job failed" {
			t.Errorf("%+v", r)
		}
	})
}
