package machine

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
)

// probeVariable names the Feature that a child process is to try.
const probeVariable = "HAVEN_TEST_PROBE"

// allNamespaces are the kinds of namespaces that tests and labs create.
const allNamespaces = syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS

// A probe changes its process, so it runs in a child: this program, started again. Catching that
// here spares every package with such tests a TestMain.
func init() {
	p, isProbe := probes[Feature(os.Getenv(probeVariable))]
	if !isProbe {
		return
	}
	if err := p.try(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	syscall.Exit(0) // under the race detector, os.Exit(0) sleeps for a second
}

// probeResult is the outcome of a probe.
type probeResult struct {
	err                error
	needsUserNamespace bool
}

var (
	resultsMu sync.Mutex
	results   = map[Feature]probeResult{}
)

// Probe returns nil if this process can use the feature, and otherwise the reason. Each feature
// is probed once. It is safe for concurrent use.
func Probe(feature Feature) error {
	return cachedResult(feature).err
}

// Isolation returns the attributes that start a process in the new namespaces named by flags
// (CLONE_NEWNET and so on). Mounts in a new mount namespace do not propagate to the machine. If
// this process is not privileged, the new one is root of a new user namespace.
//
// Check the feature Namespaces first: without it, the process will not start or not work.
func Isolation(flags uintptr) *syscall.SysProcAttr {
	return namespaceAttributes(flags, cachedResult(Namespaces).needsUserNamespace)
}

func cachedResult(feature Feature) probeResult {
	resultsMu.Lock()
	defer resultsMu.Unlock()
	result, cached := results[feature]
	if !cached {
		result = runProbe(feature)
		results[feature] = result
	}
	return result
}

func runProbe(feature Feature) probeResult {
	p, known := probes[feature]
	if !known {
		panic("machine: unknown feature " + feature)
	}
	if !p.isolated {
		return probeResult{err: runChild(feature, nil)}
	}

	// Real root may raise priorities and change users, which root of a user namespace may not.
	// So a user namespace is the second choice.
	if runChild(feature, namespaceAttributes(allNamespaces, false)) == nil {
		return probeResult{}
	}
	err := runChild(feature, namespaceAttributes(allNamespaces, true))
	return probeResult{err: err, needsUserNamespace: true}
}

func runChild(feature Feature, attributes *syscall.SysProcAttr) error {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), probeVariable+"="+string(feature))
	cmd.SysProcAttr = attributes
	out, err := cmd.Output()
	if err != nil && len(out) > 0 {
		return errors.New(strings.TrimSpace(string(out)))
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno // "fork/exec /proc/self/exe" would only mislead
	}
	return err
}

func namespaceAttributes(flags uintptr, withUserNamespace bool) *syscall.SysProcAttr {
	// Go makes all mounts private after unshare(CLONE_NEWNS), but not after clone.
	attributes := &syscall.SysProcAttr{
		Cloneflags:   flags &^ syscall.CLONE_NEWNS,
		Unshareflags: flags & syscall.CLONE_NEWNS,
	}
	if withUserNamespace {
		attributes.Cloneflags |= syscall.CLONE_NEWUSER
		attributes.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		attributes.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	return attributes
}
