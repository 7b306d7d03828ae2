package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// roleVariable selects the role of a re-executed program.
const roleVariable = "HAVEN_LAB_ROLE"

// unavailableVariable holds the reason why the program could not enter its
// namespaces.
const unavailableVariable = "HAVEN_LAB_UNAVAILABLE"

const (
	roleInside = "inside" // the program itself, in its own namespaces
	roleInit   = "init"   // process 1 of a node
	roleEcho   = "echo"   // answers the datagrams of Probe
	roleFence  = "fence"  // the fence agent
)

// Main runs the program inside new namespaces and ends it with run's result.
// Call it first thing in main or TestMain, before flags are read and anything
// is opened: the program starts again with the same arguments, and the
// original only waits for it. A program that uses a Lab must call Main, since
// the lab's nodes and helpers are the same program in other roles.
//
// If the kernel refuses the namespaces, run is still called and [Available]
// returns the error.
func Main(run func() int) {
	// The thread that starts the child must outlive it: the child is killed
	// when it ends (Pdeathsig).
	runtime.LockOSThread()
	switch os.Getenv(roleVariable) {
	case roleInit:
		os.Exit(nodeInit())
	case roleEcho:
		os.Exit(echo())
	case roleFence:
		os.Exit(fenceAgent())
	case roleInside:
		os.Unsetenv(roleVariable)
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			os.Setenv(unavailableVariable, fmt.Sprintf("make mounts private: %v", err))
		}
		// A reader that goes away (`demo | head`) must not end the program before
		// it has cleaned up.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
		runtime.UnlockOSThread()
		os.Exit(run())
	}
	code, err := reexecute()
	if err != nil {
		os.Setenv(unavailableVariable, err.Error())
		runtime.UnlockOSThread()
		os.Exit(run())
	}
	os.Exit(code)
}

// Reexecuted reports whether Main or a Lab started this process. If so, the
// process must call Main.
func Reexecuted() bool { return os.Getenv(roleVariable) != "" }

// Available returns nil if labs can be built here, and otherwise the reason.
func Available() error {
	if reason := os.Getenv(unavailableVariable); reason != "" {
		return errors.New(reason)
	}
	return nil
}

// reexecute starts the program again in new namespaces and waits for it.
func reexecute() (int, error) {
	attempts := []*syscall.SysProcAttr{inUserNamespace()}
	if os.Geteuid() == 0 {
		// Real root may use real-time scheduling and lock memory, which root of
		// a user namespace may not: prefer it.
		attempts = []*syscall.SysProcAttr{{Cloneflags: namespaces}, inUserNamespace()}
	}
	var failures []error
	for _, attributes := range attempts {
		attributes.Pdeathsig = syscall.SIGKILL
		cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
		cmd.Args[0] = os.Args[0]
		cmd.Stdin = os.Stdin
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		cmd.Env = append(os.Environ(), roleVariable+"="+roleInside)
		cmd.SysProcAttr = attributes
		if err := cmd.Start(); err != nil {
			failures = append(failures, err)
			continue
		}
		return wait(cmd)
	}
	return 0, fmt.Errorf("create user and network namespaces: %w", errors.Join(failures...))
}

const namespaces = syscall.CLONE_NEWNET | syscall.CLONE_NEWNS

func inUserNamespace() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		Cloneflags:  namespaces | syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
}

// wait passes signals on and returns the child's exit code.
func wait(cmd *exec.Cmd) (int, error) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	go func() {
		for s := range signals {
			if s != syscall.SIGINT { // the terminal has sent that one to both
				_ = cmd.Process.Signal(s)
			}
		}
	}()
	err := cmd.Wait()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0, nil
	case errors.As(err, &exit) && exit.ExitCode() >= 0:
		return exit.ExitCode(), nil
	default:
		fmt.Fprintln(os.Stderr, "lab:", err)
		return 1, nil
	}
}

// Program is Main for a command. If run fails or is interrupted, it prints the
// error after name and exits with 1.
func Program(name string, run func() error) {
	Main(func() int {
		ended := make(chan error, 1)
		go func() { ended <- run() }()
		interrupted := make(chan os.Signal, 1)
		signal.Notify(interrupted, syscall.SIGINT, syscall.SIGTERM)
		select {
		case err := <-ended:
			if err == nil {
				return 0
			}
			fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		case <-interrupted:
			fmt.Fprintf(os.Stderr, "%s: interrupted\n", name)
		}
		return 1
	})
}
