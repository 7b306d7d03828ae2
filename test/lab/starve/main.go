// Command starve arms a machine's watchdog as havend does, ends the feeding, and reports how long the machine lives
// after that. It resets the machine, so it is only for the hosts of the kernel lab.
//
// Every 50 ms it sends a line to the observer: the name of the case, the watchdog, the time that Haven counts on, and
// the time since the last feed, both in seconds.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"strings"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/fencing/watchdog"
	"haven/internal/clock/sysclock"
	"haven/internal/process"
	"haven/resources"
)

var (
	name     = flag.String("name", "", "the name of the case")
	observer = flag.String("observer", "", "the UDP address that gets the reports")
	how      = flag.String("how", "hang", "hang: the daemon hangs; die: it is killed after its deadline; restart: it hangs, is killed and is restarted")
	physical = flag.Bool("physical", false, "tell the daemon that the machine is not virtual")
	role     = flag.String("role", "", "daemon or successor, for the program's own children")
)

const (
	timeout = 5 * time.Second
	// killAfter is when the daemon is killed, counted from its last feed. A close would then nearly double the time.
	killAfter = 3500 * time.Millisecond
)

func main() {
	flag.Parse()
	switch *role {
	case "daemon":
		runDaemon()
	case "successor":
		runSuccessor()
	default:
		log.Fatal(observe())
	}
}

// observe starts the daemon, and reports until the machine is reset.
func observe() error {
	conn, err := net.Dial("udp", *observer)
	if err != nil {
		return err
	}
	// The successor is started ahead, because an emulated machine needs far longer for that than a real one.
	successor := child("successor")
	takeOver, err := successor.StdinPipe()
	if err != nil {
		return err
	}
	daemon := child("daemon")
	output, err := daemon.StdoutPipe()
	if err != nil {
		return err
	}
	if err := errors.Join(successor.Start(), daemon.Start()); err != nil {
		return err
	}
	armed, err := bufio.NewReader(output).ReadString('\n')
	if err != nil {
		return fmt.Errorf("the daemon has armed no watchdog: %w", err)
	}
	lastFeed := time.Now()

	if *how != "hang" {
		time.AfterFunc(killAfter, func() {
			_ = daemon.Process.Kill()
			_ = daemon.Wait()
			if *how == "restart" {
				takeOver.Close()
			}
		})
	}
	for {
		fmt.Fprintf(conn, "%s %s %.2f\n", *name, strings.TrimSpace(armed), time.Since(lastFeed).Seconds())
		time.Sleep(50 * time.Millisecond)
	}
}

func child(role string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", append(os.Args[1:], "-role="+role)...)
	cmd.Stderr = os.Stderr
	return cmd
}

// runDaemon prints the kind of its watchdog and the announced time, at the moment of the last feed.
func runDaemon() {
	events := make(chan protocol.Event, 1)
	guard := startGuard(func(e protocol.Event) { events <- e })
	guard.Arm(config.Watchdog{Device: config.DefaultWatchdog, Mode: config.WatchdogRequired, Timeout: timeout})
	armed := (<-events).(protocol.WatchdogArmed)
	if armed.Reason != "" {
		log.Fatal(armed.Reason)
	}
	kind := "hardware"
	if armed.Softdog {
		kind = "softdog"
	}

	const feeding = 2 * time.Second
	if *how == "die" {
		guard.Feed(sysclock.Now().Add(feeding))
		time.Sleep(feeding)
	} else {
		guard.Feed(sysclock.Now().Add(time.Hour))
		time.Sleep(feeding)
		guard.Starve()
	}
	fmt.Println(kind, armed.Timeout.Seconds())
	time.Sleep(time.Hour)
}

// runSuccessor takes the watchdog over when its input ends.
func runSuccessor() {
	_, _ = os.Stdin.Read(make([]byte, 1))
	startGuard(func(protocol.Event) {})
	time.Sleep(time.Hour)
}

func startGuard(deliver func(protocol.Event)) *watchdog.Guard {
	guard := watchdog.NewGuard(watchdog.GuardOptions{
		Mark: "/run/starve", Boot: "this boot", Now: sysclock.Now, Programs: programs{}, Deliver: deliver,
		Log: slog.New(slog.NewTextHandler(os.Stderr, nil)), Enabled: func() bool { return true },
	})
	guard.Start()
	return guard
}

// programs runs the guard's programs, but can deny that the machine is virtual.
type programs struct{}

func (programs) Run(ctx context.Context, c process.Command) (process.Output, error) {
	if *physical && strings.HasSuffix(c.Path, "systemd-detect-virt") {
		return process.Output{Exit: 1, Stdout: "none\n"}, nil
	}
	return resources.Programs{Purpose: "watchdog"}.Run(ctx, c)
}
