// Command checks measures the check engine. One process serves many loopback
// addresses; another checks them and reports its cost. keepalived and
// ldirectord, if installed, are measured for comparison, with fewer servers.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"time"
)

func main() {
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "serve":
			exitOnError("serve", serve(os.Args[2]))
			return
		case "check":
			exitOnError("check", check(os.Args[2]))
			return
		case "inside":
			exitOnError("the peer", runPeer(os.Args[2]))
			return
		}
	}
	var p plan
	flag.IntVar(&p.Targets, "targets", 10000, "servers")
	flag.DurationVar(&p.Interval, "interval", 5*time.Second, "between two probes of a server")
	flag.DurationVar(&p.Window, "for", time.Minute, "duration of one measurement")
	flag.DurationVar(&p.Warm, "warm", 10*time.Second, "warm-up before each measurement")
	runs := flag.Int("runs", 3, "measurements of each kind")
	peers := flag.Int("peers", 500, "servers in the comparison with keepalived and ldirectord")
	flag.Parse()
	exitOnError("bench-checks", bench(p, *runs, *peers))
}

// exitOnError prints err and exits, unless it is nil.
func exitOnError(what string, err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", what, err)
		os.Exit(1)
	}
}

// errMissed means that a figure exceeds its limit.
var errMissed = errors.New("a figure exceeds its limit")

func bench(p plan, runs, peers int) error {
	t := newTable()
	for _, kind := range []struct {
		name string
		most limits
	}{
		{"tcp", limits{CPU: 30, Memory: 150 << 20, Late: 200 * time.Millisecond}},
		{"http", limits{CPU: 60, Memory: 150 << 20, Late: 200 * time.Millisecond}},
	} {
		if p.Targets == 0 {
			continue
		}
		p.Type = kind.name
		figures, err := measureAll(p, runs)
		if err != nil {
			return err
		}
		t.show(fmt.Sprintf("%s, %d servers every %s", p.Type, p.Targets, p.Interval), figures, kind.most)
	}
	if peers > 0 {
		// A missing peer is an error only if the comparison is all that was asked for.
		err := compare(t, p, runs, peers)
		tolerated := p.Targets != 0 && errors.Is(err, errUnmeasured)
		if err != nil && !tolerated {
			return err
		}
	}
	if t.missed {
		return errMissed
	}
	return nil
}

func measureAll(p plan, runs int) ([]figures, error) {
	server, err := startServer(p.Type)
	if err != nil {
		return nil, err
	}
	defer server.stop()
	p.Port = server.port
	var all []figures
	for range runs {
		f, err := measure(p)
		if err != nil {
			return nil, err
		}
		all = append(all, f)
	}
	return all, nil
}

// measure runs the checking process once.
func measure(p plan) (figures, error) {
	var f figures
	planJSON, err := json.Marshal(p)
	if err != nil {
		return f, err
	}
	cmd := exec.Command("/proc/self/exe", "check", string(planJSON))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return f, fmt.Errorf("the checking process: %w", err)
	}
	err = json.Unmarshal(out, &f)
	return f, err
}

// servers is the server process. One socket serves all loopback addresses.
type servers struct {
	cmd  *exec.Cmd
	port uint16
	in   io.Writer
	out  io.Reader
}

func startServer(kind string) (*servers, error) {
	cmd := exec.Command("/proc/self/exe", "serve", kind)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	// The servers exit when the pipe closes, however this process ends.
	var port string
	if _, err := fmt.Fscanln(out, &port); err != nil {
		_ = cmd.Process.Kill()
		return nil, fmt.Errorf("the servers' process: %w", err)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return &servers{cmd, uint16(n), in, out}, err
}

// count asks how many connections there have been.
func (s *servers) count() (n int64, err error) {
	if _, err := fmt.Fprintln(s.in, "count"); err != nil {
		return 0, fmt.Errorf("the servers' process: %w", err)
	}
	_, err = fmt.Fscanln(s.out, &n)
	return n, err
}

func (s *servers) stop() {
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
}
