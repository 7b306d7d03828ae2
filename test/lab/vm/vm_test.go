package vm

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"haven/test/lab/scenario"
)

// connected returns a channel to the guest program, which runs on the host in these tests.
func connected(t *testing.T) (*channel, net.Conn) {
	t.Helper()
	lab, machine := net.Pipe()
	c := newChannel(lab)
	ended := make(chan error, 1)
	go func() { ended <- listen(machine) }()
	t.Cleanup(func() {
		machine.Close()
		lab.Close()
		<-ended
		<-c.closed
	})
	return c, machine
}

func TestScriptsHaveOutputAndExitCode(t *testing.T) {
	c, _ := connected(t)
	for _, test := range []struct {
		script, out string
		code        int
	}{
		{"echo one; echo two >&2; exit 3", "one\ntwo\n", 3},
		{`printf 'a\000b\377'`, "a\x00b\xff", 0},
		{"kill -9 $$", "", 137},
		{"cat; pwd", "/\n", 0},
		{"tail --pid=$PPID -f /dev/null & echo left it", "left it\n", 0}, // does not keep the call open; ends with the tests
		{"head -c 3000000 /dev/zero", strings.Repeat("\x00", 3000000), 0},
	} {
		out, code, err := c.run(t.Context(), test.script)
		if err != nil || code != test.code || out != test.out {
			t.Errorf("%s: %d bytes %.40q, code %d, %v; want %d bytes, code %d", test.script, len(out), out, code, err, len(test.out), test.code)
		}
	}
}

func TestScriptsRunAtTheSameTime(t *testing.T) {
	c, _ := connected(t)
	fifo := filepath.Join(t.TempDir(), "fifo")
	if _, code, err := c.run(t.Context(), "mkfifo "+fifo); err != nil || code != 0 {
		t.Fatal(code, err)
	}
	var both sync.WaitGroup
	both.Go(func() {
		if out, _, err := c.run(t.Context(), "cat "+fifo); err != nil || out != "hello\n" {
			t.Errorf("%q, %v", out, err)
		}
	})
	both.Go(func() {
		if _, code, err := c.run(t.Context(), "echo hello > "+fifo); err != nil || code != 0 {
			t.Error(code, err)
		}
	})
	both.Wait()
}

func TestAScriptIsKilledAtItsDeadline(t *testing.T) {
	c, _ := connected(t)
	file := filepath.Join(t.TempDir(), "pid")
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, _, err := c.run(ctx, "echo $$ > "+file+"; sleep 1000"); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal("the script should have timed out:", err)
	}
	out, code, err := c.run(t.Context(), "for i in $(seq 100); do kill -0 $(cat "+file+") || exit 0; sleep 0.1; done; echo it lives; exit 1")
	if err != nil || code != 0 {
		t.Error(out, code, err)
	}
}

func TestFilesArriveWhole(t *testing.T) {
	c, _ := connected(t)
	file := filepath.Join(t.TempDir(), "below", "file")
	content := bytes.Repeat([]byte("\x00\xff\n"), 500000)
	for _, mode := range []fs.FileMode{0o755, 0o600} {
		if err := c.put(t.Context(), file, content, mode); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(file)
		if err != nil || !bytes.Equal(got, content) {
			t.Errorf("%d bytes, %v", len(got), err)
		}
		if info, err := os.Stat(file); err != nil || info.Mode() != mode {
			t.Error(info.Mode(), err)
		}
	}
	if err := c.put(t.Context(), "/proc/no/such", nil, 0o644); err == nil {
		t.Error("put succeeded for an unwritable path")
	}
}

func TestCallsEndWhenTheMachineGoesOff(t *testing.T) {
	c, machine := connected(t)
	running := make(chan error, 1)
	go func() {
		_, _, err := c.run(context.Background(), "sleep 3")
		running <- err
	}()
	if _, _, err := c.run(t.Context(), "true"); err != nil {
		t.Fatal(err)
	}
	machine.Close()
	if err := <-running; !errors.Is(err, scenario.ErrOff) {
		t.Error("the call should have ended with the machine:", err)
	}
	if _, _, err := c.run(t.Context(), "true"); !errors.Is(err, scenario.ErrOff) {
		t.Error("a machine that is off has run a script:", err)
	}
}

func TestDriversComeAfterWhatTheyNeed(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"modules.dep": "kernel/a/virtio-net.ko: kernel/b/failover.ko kernel/c/virtio.ko\nkernel/b/failover.ko: kernel/c/virtio.ko\n" +
			"kernel/c/virtio.ko:\nkernel/d/other.ko:\n",
		"modules.builtin": "kernel/fs/ext4/ext4.ko\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	list, err := withDependencies(dir, []string{"virtio_net", "ext4", "virtio"})
	if err != nil {
		t.Fatal(err)
	}
	for i := range list {
		list[i] = filepath.Base(list[i])
	}
	if want := []string{"virtio.ko", "failover.ko", "virtio-net.ko"}; !slices.Equal(list, want) {
		t.Errorf("got %v, want %v", list, want)
	}
	if _, err := withDependencies(dir, []string{"xfs"}); err == nil {
		t.Error("a module that is not there was found")
	}
}
