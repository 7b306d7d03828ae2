package fileproxy

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"haven/test/support/machine"
)

func TestMain(m *testing.M) {
	Enable()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// accessor returns the ID of the process that accesses the files.
func accessor(t *testing.T) int {
	link, err := Readlink("/proc/self")
	must(t, err)
	pid, err := strconv.Atoi(link)
	must(t, err)
	return pid
}

func TestOperations(t *testing.T) {
	dir := t.TempDir()
	must(t, MkdirAll(dir+"/a/b", 0o700))
	must(t, Write(dir+"/a/draft", []byte("one"), os.O_CREATE, 0o600))
	must(t, WriteAt(dir+"/a/draft", []byte("two"), 3))
	must(t, Sync(dir+"/a/draft"))
	before, err := Stat(dir + "/a/draft")
	must(t, err)
	must(t, Rename(dir+"/a/draft", dir+"/a/file"))
	if after, _ := Lstat(dir + "/a/file"); !SameFile(before, after) || after.Size() != 6 {
		t.Errorf("the file was %v, and is %v", before, after)
	}
	if data, err := ReadAt(dir+"/a/file", 2, 3); string(data) != "etw" {
		t.Errorf("read %q, %v", data, err)
	}
	if entries, err := ReadDir(dir + "/a"); len(entries) != 2 || !entries[0].IsDir() || entries[1].Name() != "file" {
		t.Errorf("listed %v, %v", entries, err)
	}

	if _, err := ReadAt(dir+"/a/file", 4, 3); !errors.Is(err, io.EOF) {
		t.Errorf("a read beyond the end returns %v", err)
	}
	must(t, unix.Mkfifo(dir+"/pipe", 0o600))
	if _, _, err := ReadStart(dir+"/pipe", 1); err == nil {
		t.Error("a pipe was read")
	}
	must(t, RemoveAll(dir+"/a"))
	if _, err := Stat(dir + "/a"); !os.IsNotExist(err) {
		t.Errorf("a missing file returns %v", err)
	}
}

func TestDeadChildIsNoError(t *testing.T) {
	first := accessor(t)
	if first == os.Getpid() {
		t.Fatal("there is no child")
	}
	must(t, syscall.Kill(first, syscall.SIGKILL))
	accessor(t) // this process steps in
	if next := accessor(t); next == first || next == os.Getpid() {
		t.Errorf("the process %d has taken over from %d", next, first)
	}
}

func TestChildActsAsTheCallingThread(t *testing.T) {
	machine.Require(t, machine.SecondUser)
	const nobody, keep = 65534, ^uintptr(0)
	dir := t.TempDir()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		_, _, _ = syscall.RawSyscall(unix.SYS_SETRESUID, keep, nobody, keep)
		done <- Write(dir+"/file", nil, os.O_CREATE, 0o600)
	}()
	if err := <-done; !errors.Is(err, fs.ErrPermission) {
		t.Errorf("another user's write returns %v", err)
	}
	must(t, Write(dir+"/file", nil, os.O_CREATE, 0o600))
}

// Opening a named pipe for writing blocks until the pipe has a reader, like an access to a hung disk.
func TestBlockedAccessHoldsUpNoOther(t *testing.T) {
	pipe := t.TempDir() + "/pipe"
	must(t, unix.Mkfifo(pipe, 0o600))
	written := make(chan error)
	go func() { written <- Write(pipe, nil, 0, 0) }()
	for range 100 {
		if accessor(t) == os.Getpid() {
			t.Fatal("the child has not answered")
		}
	}
	reader, err := os.Open(pipe)
	must(t, err)
	defer reader.Close()
	must(t, <-written)
}
