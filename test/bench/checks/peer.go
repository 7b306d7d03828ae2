package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// peer is another program that checks real servers.
type peer struct {
	name    string
	config  func(p plan) string // its configuration
	command func(program, file string) []string
}

var peers = []peer{
	{"keepalived", keepalivedConf, func(program, file string) []string {
		dir := filepath.Dir(file)
		return []string{
			program, "--dont-fork", "--check", "--log-console", "--use-file", file, "--pid", dir + "/keepalived.pid",
			"--checkers_pid", dir + "/checkers.pid",
		}
	}},
	{"ldirectord", ldirectordConf, func(program, file string) []string { return []string{program, file, "start"} }},
}

// peerJob describes one run of one peer to the process inside the namespace.
type peerJob struct {
	Plan    plan
	Peer    string
	Program string
}

// startTimeout is how long a peer may take until it has checked each server once.
const startTimeout = 3 * time.Minute

// errUnmeasured means that a peer is missing from the comparison.
var errUnmeasured = errors.New("not every peer has been measured")

// compare measures the engine and each peer that is installed on the same servers, each
// in a network namespace of its own. The peers need the kernel's IPVS to check anything.
// Where one could not be measured the error is errUnmeasured, after all others have been.
func compare(t *table, p plan, runs, count int) error {
	p.Targets = count
	if _, err := os.Stat("/proc/net/ip_vs"); err != nil {
		t.note("This kernel has no IPVS (modprobe ip_vs), without which keepalived and ldirectord check nothing. " +
			"Beside them: this program with -targets 0, as root, on a machine of `make -C test lab`.")
		return errUnmeasured
	}
	var missing error
	for _, checkType := range []string{"tcp", "http"} {
		p.Type = checkType
		ours, err := measureAll(p, runs)
		if err != nil {
			return err
		}
		t.show(fmt.Sprintf("%s, %d servers every %s, haven", p.Type, p.Targets, p.Interval), ours, limits{})
		for _, other := range peers {
			program, err := exec.LookPath(other.name)
			if err != nil {
				t.note("%s is not installed", other.name)
				missing = errUnmeasured
				continue
			}
			var all []figures
			for range runs {
				f, err := measurePeer(peerJob{p, other.name, program})
				if err != nil {
					t.note("  %s cannot be measured: %v", other.name, err)
					missing = errUnmeasured
					break
				}
				all = append(all, f)
			}
			if len(all) > 0 {
				t.show("  "+other.name, all, limits{})
			}
		}
	}
	return missing
}

// measurePeer runs a peer in namespaces of its own, which end with it.
func measurePeer(w peerJob) (f figures, err error) {
	jobJSON, err := json.Marshal(w)
	if err != nil {
		return f, err
	}
	cmd := exec.Command("/proc/self/exe", "inside", string(jobJSON))
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.Output()
	if err != nil {
		return f, err
	}
	err = json.Unmarshal(out, &f)
	return f, err
}

// runPeer is process 1 of such a namespace. When it exits, the kernel kills the
// rest.
func runPeer(jobJSON string) error {
	var w peerJob
	if err := json.Unmarshal([]byte(jobJSON), &w); err != nil {
		return err
	}

	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("a mount namespace of its own: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("its own /proc: %w", err)
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return fmt.Errorf("the loopback interface: %w", err)
	}

	server, err := startServer(w.Plan.Type)
	if err != nil {
		return err
	}
	defer server.stop()
	w.Plan.Port = server.port
	dir, err := os.MkdirTemp("", "benchchecks")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	var other peer
	for _, o := range peers {
		if o.name == w.Peer {
			other = o
		}
	}
	file := filepath.Join(dir, other.name+".conf")
	if err := os.WriteFile(file, []byte(other.config(w.Plan)), 0o644); err != nil {
		return err
	}
	args := other.command(w.Program, file)
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return err
	}

	f, err := observe(w.Plan, server)
	if err != nil {
		text, _ := os.ReadFile(log.Name())
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		return fmt.Errorf("%w; its log ends with:\n%s", err, strings.Join(lines[max(0, len(lines)-5):], "\n"))
	}
	return json.NewEncoder(os.Stdout).Encode(f)
}

// observe measures every process of the namespace that is neither this one nor the servers'.
func observe(p plan, server *servers) (f figures, err error) {
	// A peer does not signal that it is ready, and may take long to fill its
	// table.
	var count int64
	waitStart := time.Now()
	for count < int64(p.Targets) {
		count, err = server.count()
		if err != nil {
			return f, err
		}
		if time.Since(waitStart) > startTimeout {
			return f, fmt.Errorf("after %s it has made %d checks", startTimeout, count)
		}
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(p.Warm)

	count, err = server.count()
	if err != nil {
		return f, err
	}
	cpuBefore, _ := peerUsage(server.cmd.Process.Pid)
	began := time.Now()
	time.Sleep(p.Window)
	after, err := server.count()
	if err != nil {
		return f, err
	}
	took := time.Since(began)
	cpuAfter, memory := peerUsage(server.cmd.Process.Pid)
	if after == count {
		return f, errors.New("it has not checked anything")
	}
	f.CPU = 100 * float64(cpuAfter-cpuBefore) / float64(took)
	f.Memory = memory
	f.Rate = float64(after-count) / took.Seconds()
	return f, nil
}

// peerUsage sums the usage of the peer's processes, including reaped children.
func peerUsage(server int) (cpu time.Duration, memory int64) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == 1 || pid == server {
			continue
		}
		text, err := os.ReadFile("/proc/" + e.Name() + "/stat")
		if err != nil {
			continue
		}
		fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
		if len(fields) < 22 {
			continue
		}
		for _, field := range fields[11:15] { // utime, stime, cutime, cstime: proc(5), in ticks of 10 ms
			n, _ := strconv.ParseInt(field, 10, 64)
			cpu += time.Duration(n) * 10 * time.Millisecond
		}
		pages, _ := strconv.ParseInt(fields[21], 10, 64)
		memory += pages * int64(os.Getpagesize())
	}
	return cpu, memory
}

func keepalivedConf(p plan) string {
	var b strings.Builder
	fmt.Fprintf(&b, "global_defs {\n}\nvirtual_server 10.77.1.100 80 {\n\tdelay_loop %d\n\tlvs_sched rr\n\tlvs_method NAT\n\tprotocol TCP\n",
		int(p.Interval.Seconds()))
	for i := range p.Targets {
		check := "TCP_CHECK {\n\t\t\tconnect_timeout 3\n\t\t}"
		if p.Type == "http" {
			check = "HTTP_GET {\n\t\t\turl {\n\t\t\t\tpath /test.html\n\t\t\t\tstatus_code 200\n\t\t\t}\n\t\t\tconnect_timeout 3\n\t\t}"
		}
		fmt.Fprintf(&b, "\treal_server %s %d {\n\t\tweight 1\n\t\t%s\n\t}\n", serverAddress(i), p.Port, check)
	}
	b.WriteString("}\n")
	return b.String()
}

func ldirectordConf(p plan) string {
	var b strings.Builder
	fmt.Fprintf(&b, "checkinterval = %d\nchecktimeout = 3\nnegotiatetimeout = 3\nquiescent = no\nsupervised = yes\nvirtual = 10.77.1.100:80\n",
		int(p.Interval.Seconds()))
	for i := range p.Targets {
		fmt.Fprintf(&b, "\treal = %s:%d masq\n", serverAddress(i), p.Port)
	}
	b.WriteString("\tprotocol = tcp\n\tscheduler = rr\n")
	if p.Type == "tcp" {
		b.WriteString("\tchecktype = connect\n")
	} else {
		b.WriteString("\tservice = http\n\tchecktype = negotiate\n\trequest = \"/test.html\"\n\treceive = \"Test Page\"\n")
	}
	return b.String()
}
