package filesystem

import (
	"log/slog"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"haven/agents"
)

func TestOnlyProvenFaultsFail(t *testing.T) {
	for err, want := range map[error]agents.Outcome{
		unix.EIO: agents.Failed, unix.EROFS: agents.Failed, unix.ESTALE: agents.Failed, unix.ENOTCONN: agents.Failed,
		unix.ENOSPC: agents.Soft, unix.EDQUOT: agents.Soft, unix.ENOMEM: agents.Soft, unix.EHOSTDOWN: agents.Soft,
	} {
		if got := (ioCheck{}).report(err); got.Outcome != want {
			t.Errorf("%v: %+v, want %s", err, got, want)
		}
	}
	if got := (ioCheck{SoftMount: true}).report(unix.EIO); got.Outcome != agents.Soft {
		t.Errorf("timeout of a soft mount: %+v", got)
	}
}

// A late failure counts. A late success is checked again, here with the result that the path leads to another mount.
func TestLateResult(t *testing.T) {
	for late, want := range map[agents.Outcome]agents.Outcome{agents.Failed: agents.Failed, agents.Running: agents.Soft} {
		a := New()
		call := &agents.Call{Log: slog.New(slog.DiscardHandler)}
		k := &checker{done: make(chan struct{}), report: agents.Report{Outcome: late}}
		close(k.done)
		a.checkers.Store(call.Key(), k)
		if got := a.checkIO(t.Context(), call, ioCheck{Directory: t.TempDir(), MountID: -1}); got.Outcome != want {
			t.Errorf("after a late %s: %+v, want %s", late, got, want)
		}
	}
}

func TestNamedFileIsRemoved(t *testing.T) {
	directory, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer directory.Close()
	if err := (ioCheck{Network: true, NamedFile: true}).write(int(directory.Fd())); err != nil {
		t.Fatal(err)
	}
	if left, _ := directory.Readdirnames(-1); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}
