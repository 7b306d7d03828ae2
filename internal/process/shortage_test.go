package process

import (
	"errors"
	"net"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// TestNoDescriptor: a process that cannot be looked at has not ended.
func TestNoDescriptor(t *testing.T) {
	self, err := Read(os.Getpid())
	if err = errors.Join(err, CheckDescriptors(), CheckFork(), CheckDiskSpace(t.TempDir())); err != nil {
		t.Fatal(err)
	}
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Setrlimit(unix.RLIMIT_NOFILE, &limit) }()
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	if self.Exited() {
		t.Error("this process has ended")
	}
	if d, p := CheckDescriptors(), CheckFork(); !errors.Is(d, unix.EMFILE) || !errors.Is(p, unix.EMFILE) {
		t.Errorf("descriptors: %v; processes: %v", d, p)
	}
}

type failingListener struct {
	net.Listener
	errs []error
}

func (l *failingListener) Accept() (_ net.Conn, err error) {
	err, l.errs = l.errs[0], l.errs[1:]
	return nil, err
}

func TestRetrying(t *testing.T) {
	l := RetryListener(&failingListener{errs: []error{unix.ENOMEM, unix.ENOBUFS, net.ErrClosed}})
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
}
