package vm

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/nodefile"
)

// Inside a machine.
const (
	guestDir     = "/run/haven-lab"
	guestProgram = guestDir + "/guest"
	portName     = "haven-lab"
)

// Main must be the first call of a program that uses Open. It does not return
// inside a machine, or when the program was started as a machine's terminal.
func Main() {
	switch {
	case os.Getpid() == 1 && os.Args[0] == "/init":
		fatal("prepare the machine", boot())
	case os.Getpid() == 1 && os.Args[0] == guestProgram:
		fatal("run the machine", runInit())
	case os.Args[0] == guestProgram:
		fatal("serve the lab", serve())
	case len(os.Args) == 3 && os.Args[1] == shellCommand:
		if err := attachConsole(os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
}

// fatal prints the error on the console and exits. If process 1 exits, the
// kernel panics and the lab notices.
func fatal(what string, err error) {
	if console, e := os.OpenFile("/dev/console", os.O_WRONLY, 0); e == nil {
		fmt.Fprintf(console, "lab: %s: %v\n", what, err)
	}
	os.Exit(1)
}

// runInit is process 1 of a machine without systemd. It mounts file systems,
// applies sysctl.d, starts the server and reaps orphans.
func runInit() error {
	for _, m := range []struct{ kind, dir, options string }{
		{"devpts", "/dev/pts", "gid=5,mode=620,ptmxmode=666"},
		{"tmpfs", "/dev/shm", "mode=1777"},
		{"tmpfs", "/tmp", "mode=1777"},
		{"cgroup2", "/sys/fs/cgroup", ""},
	} {
		_ = os.MkdirAll(m.dir, 0o755)
		if err := unix.Mount(m.kind, m.dir, m.kind, unix.MS_NOSUID, m.options); err != nil {
			return fmt.Errorf("mount %s: %w", m.dir, err)
		}
	}

	// Debian's defaults are stricter than the kernel's. fs.protected_regular, for one, affects NFS clients.
	if out, err := exec.Command("/sbin/sysctl", "--system", "--ignore").CombinedOutput(); err != nil {
		return fmt.Errorf("apply sysctl.d: %w: %s", err, out)
	}

	attributes := &os.ProcAttr{Dir: "/", Env: environment, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}}
	if _, err := os.StartProcess(guestProgram, []string{guestProgram}, attributes); err != nil {
		return err
	}
	for {
		var status syscall.WaitStatus
		if _, err := syscall.Wait4(-1, &status, 0, nil); err == syscall.ECHILD {
			return fmt.Errorf("the server has ended")
		}
	}
}

var environment = []string{
	"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
	"HOME=/root", "LANG=C", "TERM=linux",
}

// server executes the lab's requests.
type server struct {
	out     frameWriter
	mu      sync.Mutex
	running map[uint32]int // process group of each call
}

func serve() error {
	port, err := awaitPort()
	if err != nil {
		return err
	}
	go consoleShell("/dev/hvc0")
	return listen(port)
}

// listen answers the lab until the connection ends.
func listen(port io.ReadWriter) error {
	s := &server{out: frameWriter{w: port}, running: map[uint32]int{}}
	if err := s.out.write(frame{kind: frameHello}); err != nil {
		return fmt.Errorf("greet the lab: %w", err)
	}
	in := bufio.NewReaderSize(port, 256<<10)
	for {
		m, err := readFrame(in)
		if err != nil {
			return fmt.Errorf("read from the lab: %w", err)
		}
		switch m.kind {
		case frameRun:
			go s.respond(m.call, func() (result, []byte) { return s.run(m.call, string(m.body)) })
		case framePut:
			go s.respond(m.call, func() (result, []byte) { return handlePut(m.body), nil })
		case frameKill:
			s.mu.Lock()
			if pid := s.running[m.call]; pid > 0 {
				_ = unix.Kill(-pid, unix.SIGKILL)
			}
			s.mu.Unlock()
		}
	}
}

// awaitPort waits for the lab's virtio-serial port, and opens it.
func awaitPort() (*os.File, error) {
	deadline := time.Now().Add(30 * time.Second)
	for {
		port, err := openPort()
		if err == nil || time.Now().After(deadline) {
			return port, err
		}
		time.Sleep(devicePollInterval)
	}
}

func openPort() (*os.File, error) {
	nameFiles, _ := filepath.Glob("/sys/class/virtio-ports/*/name")
	for _, file := range nameFiles {
		name, err := os.ReadFile(file)
		if err != nil || strings.TrimSpace(string(name)) != portName {
			continue
		}
		device := "/dev/" + filepath.Base(filepath.Dir(file))
		// Use blocking reads: until the other end connects, the poller sees the
		// port as ready and reads return EOF.
		fd, err := unix.Open(device, unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", device, err)
		}
		return os.NewFile(uintptr(fd), device), nil
	}
	return nil, fmt.Errorf("there is no virtio-serial port %s", portName)
}

func (s *server) respond(call uint32, do func() (result, []byte)) {
	r, out := do()
	body, err := pack(r, out)
	if err != nil {
		return
	}
	_ = s.out.write(frame{frameDone, call, body})
}

// run runs a script and waits for it. Output goes to a file, not a pipe, so
// that a daemon it leaves behind neither keeps the call open nor dies of
// SIGPIPE.
func (s *server) run(call uint32, script string) (result, []byte) {
	fd, err := unix.MemfdCreate("output", unix.MFD_CLOEXEC)
	if err != nil {
		return result{Error: fmt.Sprintf("make a file for the output: %v", err)}, nil
	}
	// Appending: a script that opens it again through /dev/stdout overwrites nothing.
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_RDWR|unix.O_APPEND); err != nil {
		unix.Close(fd)
		return result{Error: fmt.Sprintf("make the output append: %v", err)}, nil
	}
	out := os.NewFile(uintptr(fd), "output")
	defer out.Close()

	cmd := exec.Command("/bin/sh", "-c", script)
	cmd.Dir = "/"
	cmd.Env = environment
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	s.mu.Lock()
	err = cmd.Start()
	if err == nil {
		s.running[call] = cmd.Process.Pid
	}
	s.mu.Unlock()
	if err != nil {
		return result{Error: fmt.Sprintf("start /bin/sh: %v", err)}, nil
	}

	_ = cmd.Wait()
	s.mu.Lock()
	delete(s.running, call)
	s.mu.Unlock()

	size, err := out.Seek(0, io.SeekEnd)
	if err != nil {
		return result{Error: fmt.Sprintf("read the output: %v", err)}, nil
	}
	text := make([]byte, size)
	if _, err := out.ReadAt(text, 0); err != nil && err != io.EOF {
		return result{Error: fmt.Sprintf("read the output: %v", err)}, nil
	}
	code := cmd.ProcessState.ExitCode()
	if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		code = 128 + int(status.Signal())
	}
	return result{Code: code}, text
}

// handlePut writes a file atomically and syncs it.
func handlePut(body []byte) result {
	var request putRequest
	content, err := unpack(body, &request)
	if err == nil {
		err = replaceFile(request.Path, content, os.FileMode(request.Mode))
	}
	if err != nil {
		return result{Error: err.Error()}
	}
	return result{}
}

func replaceFile(path string, content []byte, mode os.FileMode) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := nodefile.Durable(path).WithMode(mode).Write(content); err != nil {
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return unix.Syncfs(int(d.Fd()))
}
