package logging

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"
)

func TestJournalMessageHasAllAttributes(t *testing.T) {
	handler := new(journalHandler).WithAttrs([]slog.Attr{slog.String("unit", "web.service")}).(*journalHandler)
	record := slog.NewRecord(time.Time{}, slog.LevelInfo, "a unit is not active", 0)
	record.Add("was", "failed")
	fields := handler.fields(record)
	if got, want := fields["MESSAGE"], "a unit is not active unit=web.service was=failed"; got != want {
		t.Errorf("MESSAGE = %q, want %q", got, want)
	}
	if got, want := fields["HAVEN_UNIT"], "web.service"; got != want {
		t.Errorf("HAVEN_UNIT = %q, want %q", got, want)
	}
}

// TestJournalBusy: logging does not block while journald's queue is full. Otherwise it
// would stall the event loop and the watchdog feeder.
func TestJournalBusy(t *testing.T) {
	if os.Getenv("HAVEN_TEST_JOURNAL") == "" {
		machine.Require(t, machine.Root)
		// Use a private /run, so that no other program logs to the socket.
		cmd := exec.Command("unshare", "-m", "sh", "-c",
			`mount -t tmpfs none /run && mkdir -p /run/systemd/journal && exec "$0" -test.run '^TestJournalBusy$' -test.v`, os.Args[0])
		cmd.Env = append(os.Environ(), "HAVEN_TEST_JOURNAL=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	at := &unix.SockaddrUnix{Name: "/run/systemd/journal/socket"}
	var fds [2]int // journald, which does not read, and another program that logs
	for i := range fds {
		var err error
		if fds[i], err = unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			if err := unix.Bind(fds[0], at); err != nil {
				t.Fatal(err)
			}
		}
	}
	for {
		if err := unix.Sendto(fds[1], []byte("MESSAGE=noise\n"), 0, at); errors.Is(err, unix.EAGAIN) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	done := make(chan bool)
	go func() { slog.New(&journalHandler{}).Info("web starts on n1"); close(done) }()
	select {
	case <-done:
	case <-time.After(3 * time.Second):
		t.Fatal("logging blocks while journald's queue is full")
	}
}
