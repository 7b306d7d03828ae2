package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// serviceCommand makes this program a test service:
//
//	chaos service DIR NAME start|stop   what the resource script does
//	chaos service DIR NAME run          its process
//
// The process locks DIR/lock.NAME, which is the same file on every node. If the
// lock is taken, there are two owners at that instant. It also keeps a
// connection to the service log. The kernel releases both when the process dies.
const serviceCommand = "service"

// serviceTimeout is how long a service may take to start or to stop.
const serviceTimeout = 20 * time.Second

// serviceScript goes into resource.d as "svc", with the name of the service as
// its argument. It handles the frequent status calls itself. Where there is a
// file DIR/hang.NODE.NAME, the stop never ends.
func serviceScript(self, dir string) string {
	return fmt.Sprintf(`#!/bin/sh
if [ "$2" = status ]; then
	if read -r pid 2>/dev/null <"/run/svc.$1" && kill -0 "$pid" 2>/dev/null; then
		echo running
	else
		echo stopped
	fi
	exit 0
fi
if [ "$2" = stop ] && [ -e "%s/hang.$(uname -n).$1" ]; then
	exec sleep 1000000
fi
exec %s %s %s "$@"
`, dir, self, serviceCommand, dir)
}

// hello is the first message from a service's process to the service log.
type hello struct {
	Service    string `json:"service"`
	Node       string `json:"node"`
	PID        int    `json:"pid"`              // on its node
	LockHolder string `json:"double,omitempty"` // the holder of the lock, if this is a second owner
}

func serviceMain(args []string) int {
	if len(args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: chaos service DIR NAME start|stop|run")
		return 2
	}
	dir := args[0]
	name := args[1]
	action := args[2]
	pidFile := "/run/svc." + name
	var err error
	switch action {
	case "start":
		err = startService(dir, name, pidFile)
	case "stop":
		err = stopService(pidFile)
	case "run":
		err = runService(dir, name, pidFile)
	default:
		err = fmt.Errorf("unknown action %s", action)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s %s: %v\n", name, action, err)
		return 1
	}
	return 0
}

// runningPID returns the PID of a service, or 0. It checks the name too, because
// PIDs are reused.
func runningPID(pidFile string) int {
	text, err := os.ReadFile(pidFile)
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0
	}
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	name := strings.TrimPrefix(filepath.Base(pidFile), "svc.")
	if err != nil || !strings.HasSuffix(string(line), "\x00"+name+"\x00run\x00") {
		return 0
	}
	return pid
}

func startService(dir, name, pidFile string) error {
	if runningPID(pidFile) != 0 {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, serviceCommand, dir, name, "run")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	ready, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	killTimer := time.AfterFunc(serviceTimeout, func() { _ = cmd.Process.Kill() })
	defer killTimer.Stop()
	line, _ := bufio.NewReader(ready).ReadString('\n')
	if line != "ready\n" {
		_ = cmd.Process.Kill()
		return fmt.Errorf("its process says %q", line)
	}
	return cmd.Process.Release()
}

func stopService(pidFile string) error {
	pid := runningPID(pidFile)
	if pid == 0 {
		return nil
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return err
	}
	// Wait until the PID is gone, since that is all the status action checks.
	begin := time.Now()
	for syscall.Kill(pid, 0) == nil {
		if time.Since(begin) > serviceTimeout {
			return errors.New("its process does not end")
		}
		time.Sleep(2 * time.Millisecond)
	}
	return nil
}

func runService(dir, name, pidFile string) error {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	h := hello{Service: name, Node: host, PID: os.Getpid()}

	lock, err := os.OpenFile(filepath.Join(dir, "lock."+name), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		holder, _ := os.ReadFile(lock.Name())
		h.LockHolder = "held by " + strings.TrimSpace(string(holder))
		go func() { _ = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX) }()
	case err != nil:
		return err
	default:
		_ = lock.Truncate(0)
		_, _ = lock.WriteAt([]byte(host), 0)
	}

	conn, err := net.Dial("unix", filepath.Join(dir, "servicelog"))
	if err != nil {
		return err
	}
	if err := json.NewEncoder(conn).Encode(h); err != nil {
		return err
	}
	// The service log answers once it has recorded the start.
	if _, err := io.ReadFull(conn, make([]byte, 1)); err != nil {
		return err
	}
	if err := os.WriteFile(pidFile, []byte(strconv.Itoa(os.Getpid())+"\n"), 0o644); err != nil {
		return err
	}
	fmt.Println("ready")
	os.Stdout.Close()

	<-stop
	_, _ = conn.Write([]byte("t")) // a clean stop
	_, _ = io.ReadFull(conn, make([]byte, 1))
	return nil
}
