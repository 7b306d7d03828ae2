package inhibitor

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/membership/published"
)

type closerFunc func() error

func (f closerFunc) Close() error { return f() }

func TestLockFollowsTheStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := make(chan string, 10)
		lock := func(_ context.Context, reason string) (io.Closer, error) {
			calls <- "+" + reason
			if reason == "fails" {
				return nil, errors.New("no logind")
			}
			return closerFunc(func() error {
				calls <- "-" + reason
				return nil
			}), nil
		}
		v := published.New("n1")
		set := func(needed string) {
			v.SetStatus(&api.Status{Node: "n1", Quorum: true, Nodes: []api.NodeStatus{{Name: "n1", Needed: needed}}})
			v.NotifyChange()
		}
		expect := func(want string) {
			t.Helper()
			synctest.Wait()
			var got []string
			for len(calls) > 0 {
				got = append(got, <-calls)
			}
			if strings.Join(got, " ") != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		}

		var log strings.Builder
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		set("")
		go Run(ctx, v.State, lock, slog.New(slog.NewTextHandler(&log, nil)))
		expect("")
		set("resync")
		expect("+resync")
		set("resync")
		expect("")
		set("quorum")
		expect("+quorum -resync")
		set("")
		expect("-quorum")

		set("fails")
		expect("+fails")
		set("fails")
		expect("")
		<-time.After(retryInterval)
		expect("+fails")
		set("standby")
		<-time.After(retryInterval)
		expect("+standby")
		stop()
		expect("-standby")
		if lines := strings.Count(log.String(), "no logind"); lines != 1 {
			t.Errorf("logged the error %d times, want 1:\n%s", lines, &log)
		}
	})
}
