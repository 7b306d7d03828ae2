package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/vishvananda/netlink"

	"haven/test/support/machine"
)

// roleVariable selects the role of a re-executed program.
const roleVariable = "HAVEN_LAB_ROLE"

const (
	roleInside = "inside" // the program itself, in its own namespaces
	roleInit   = "init"   // process 1 of a node
	roleEcho   = "echo"   // answers the datagrams of Probe
	roleFence  = "fence"  // the fence agent
	roleReaper = "reaper" // the process above a ProcessTree
)

// Main runs the program inside new namespaces and ends it with run's result.
// Call it first thing in main or TestMain, before flags are read and anything
// is opened: the program starts again with the same arguments, and the
// original only waits for it. A program that uses a Lab must call Main, since
// the lab's nodes and helpers are the same program in other roles.
//
// If the machine forbids namespaces, run is called without them and [Available]
// returns the error.
func Main(run func() int) {
	// The thread that starts the child must outlive it: the child is killed
	// when it ends (Pdeathsig).
	runtime.LockOSThread()
	switch os.Getenv(roleVariable) {
	case roleInit:
		os.Exit(runNodeInit())
	case roleEcho:
		os.Exit(runEcho())
	case roleFence:
		os.Exit(runFenceAgent())
	case roleReaper:
		if err := runReaper(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, "lab:", err)
			os.Exit(1)
		}
		os.Exit(0)
	case roleInside:
		os.Unsetenv(roleVariable)
		if err := setLinkUp(new(netlink.Handle), "lo"); err != nil {
			fmt.Fprintln(os.Stderr, "lab:", err)
			os.Exit(1)
		}
	default:
		if Available() == nil {
			os.Exit(reexecute())
		}
	}
	runtime.UnlockOSThread()

	// A reader that goes away (`demo | head`) must not end the program before
	// it has cleaned up.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	os.Exit(run())
}

// Reexecuted reports whether Main or a Lab started this process. If so, the
// process must call Main.
func Reexecuted() bool { return os.Getenv(roleVariable) != "" }

// Available returns nil if labs can be built here, and otherwise the reason and
// its remedy. A test requires [machine.Namespaces] instead.
func Available() error {
	if err := machine.Probe(machine.Namespaces); err != nil {
		return fmt.Errorf("namespaces are not allowed here (%w): use %s", err, machine.NamespacesRemedy)
	}
	return nil
}

// reexecute starts the program again in new namespaces and returns its exit code.
func reexecute() int {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), roleVariable+"="+roleInside)
	cmd.SysProcAttr = machine.Isolation(syscall.CLONE_NEWNET | syscall.CLONE_NEWNS)
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	if err := cmd.Start(); err != nil {
		fmt.Fprintln(os.Stderr, "lab: create namespaces:", err)
		return 1
	}
	return waitForChild(cmd)
}

// waitForChild forwards signals to the child and returns its exit code.
func waitForChild(cmd *exec.Cmd) int {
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
		return 0
	case errors.As(err, &exit) && exit.ExitCode() >= 0:
		return exit.ExitCode()
	default:
		fmt.Fprintln(os.Stderr, "lab:", err)
		return 1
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
