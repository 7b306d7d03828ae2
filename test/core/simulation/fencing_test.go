package simulation

import (
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

// after calls do in the given step of n1's daemon. Steps are about 100 ms apart.
func after(steps int, do func(f *fake) protocol.Effect) behaviour {
	return func(f *fake, ev protocol.Event) []protocol.Effect {
		if f.opts.Node == "n1" && len(f.seen) == steps {
			return []protocol.Effect{do(f)}
		}
		return nil
	}
}

func heard[E protocol.Event](f *fake) (events []E) {
	for _, ev := range f.seen {
		if e, ok := ev.(E); ok {
			events = append(events, e)
		}
	}
	return events
}

// words splits a comma-separated script into its lines.
func words(script string) []string { return strings.Split(script, ", ") }

func TestFenceDevices(t *testing.T) {
	tests := []struct {
		name, action string
		lines        []string
		off          bool // in the result that n1 gets
		answered     bool
		boots        int // of n2, half a minute later
		powered      bool
	}{
		{"it works", "reboot", nil, true, true, 2, true},
		{"it stays off", "off", nil, true, true, 1, false},
		{"it fails", "reboot", []string{"device pdu fails"}, false, true, 1, true},
		{"it fails for another node", "reboot", []string{"device pdu fails n2"}, true, true, 2, true},
		{"it times out", "reboot", []string{"device pdu times-out"}, false, true, 1, true},
		{"it acts after it has failed", "reboot", []string{"device pdu late=5s"}, false, true, 2, true},
		{"it is dead", "reboot", []string{"device pdu dead"}, false, true, 1, true},
		{"it lies", "reboot", []string{"device pdu lies"}, true, true, 1, true},
		{"it loses power with its node", "reboot", []string{"crash n2"}, false, true, 1, false},
		{"the executor's daemon dies before the result", "off", []string{"run 2.65s", "kill n1"}, false, false, 1, false},
		{"the executor loses power first", "off", []string{"run 2s", "crash n1"}, false, false, 1, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fenceEffect := after(30, func(f *fake) protocol.Effect { return f.fenceEffect("n2", tt.action) })
			w, cores := fakes(t, fenceEffect, "cluster nodes=n1,n2 fence_delay=1m", "fence pdu targets=n1,n2 power=n2", "boot all", "run 1s")
			for _, line := range append(tt.lines, "run 30s") {
				if err := w.Do(line); err != nil {
					t.Fatal(err)
				}
			}
			if w.Violation() != nil {
				t.Fatal(w.Violation())
			}
			results := heard[protocol.FenceResult](cores["n1"])
			if got := len(results) == 1; got != tt.answered || got && results[0].Off != tt.off {
				t.Errorf("n1 got %+v; want a result %t, off %t", results, tt.answered, tt.off)
			}
			if n := w.byName["n2"]; n.boots != tt.boots || n.powered != tt.powered {
				t.Errorf("n2: %d boots, powered %t; want %d, %t", n.boots, n.powered, tt.boots, tt.powered)
			}
		})
	}
}

// A device with its own power supply confirms a target that has lost power. The target stays off.
func TestFenceTargetThatIsOffAlready(t *testing.T) {
	fenceEffect := after(30, func(f *fake) protocol.Effect { return f.fenceEffect("n2", "reboot") })
	w, cores := fakes(t, fenceEffect, "cluster nodes=n1,n2", "fence pdu targets=n1,n2", "boot all", "run 1s", "crash n2", "run 30s")
	if results := heard[protocol.FenceResult](cores["n1"]); len(results) != 1 || !results[0].Off {
		t.Errorf("n1 got %+v; want one result, off", results)
	}
	if n := w.byName["n2"]; n.boots != 1 || n.powered {
		t.Errorf("n2: %d boots, powered %t; want 1, false", n.boots, n.powered)
	}
}

// A fence device that acts late cuts the power even if the target has rebooted since.
func TestLateFencingHitsTheNextBoot(t *testing.T) {
	fenceEffect := after(30, func(f *fake) protocol.Effect { return f.fenceEffect("n2", "reboot") })
	w, _ := fakes(t, fenceEffect, "cluster nodes=n1,n2", "fence pdu targets=n1,n2",
		"device pdu late=20s", "boot all", "run 5s", "crash n2", "boot n2", "run 10s")
	if n := w.byName["n2"]; n.boots != 2 || !n.powered {
		t.Fatalf("n2 before the device acts: %d boots, powered %t; want 2, true", n.boots, n.powered)
	}
	w.Run(15 * time.Second)
	if n := w.byName["n2"]; n.boots != 3 || !n.powered {
		t.Errorf("n2 after the device has acted: %d boots, powered %t; want 3, true", n.boots, n.powered)
	}
}

func TestWatchdogs(t *testing.T) {
	feeding := func(f *fake, ev protocol.Event) []protocol.Effect {
		switch {
		case f.opts.Node != "n1":
		case f.first:
			return []protocol.Effect{protocol.Arm{Watchdog: f.opts.Config.Watchdog}}
		case len(heard[protocol.WatchdogArmed](f)) > 0 && heard[protocol.WatchdogArmed](f)[0].Timeout > 0:
			return []protocol.Effect{protocol.Feed{Until: f.now.Add(time.Second)}}
		}
		return nil
	}
	tests := []struct {
		name    string
		setup   string // of the machine
		lines   []string
		timeout time.Duration
		boots   int
	}{
		{"fed", "watchdog n1 ok", []string{"run 2m"}, 10 * time.Second, 1},
		{"rounded by the driver", "watchdog n1 round=8s", []string{"run 2m"}, 16 * time.Second, 1},
		{"none", "watchdog n1 none", []string{"kill n1", "run 2m"}, 0, 1},
		{"the daemon is dead", "watchdog n1 ok", []string{"run 20s", "kill n1", "run 1m"}, 10 * time.Second, 2},
		{"the daemon comes back in time", "watchdog n1 ok", []string{"run 20s", "kill n1", "run 5s", "restart n1", "run 1m"}, 10 * time.Second, 1},
		{"the daemon is paused", "watchdog n1 ok", []string{"run 20s", "pause n1", "run 9s"}, 10 * time.Second, 1},
		{"the daemon is paused too long", "watchdog n1 ok", []string{"run 20s", "pause n1", "run 1m"}, 10 * time.Second, 2},
		{"the machine is halted", "watchdog n1 ok", []string{"run 20s", "halt n1 30s", "run 1m"}, 10 * time.Second, 2},
		{"the machine and its watchdog are halted", "watchdog n1 pauses", []string{"run 20s", "halt n1 30s", "run 1m"}, 10 * time.Second, 1},
		{"the power is cut", "watchdog n1 ok", []string{"run 20s", "crash n1", "run 1m"}, 10 * time.Second, 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w, cores := fakes(t, feeding, "cluster nodes=n1,n2 watchdog=required,10s", tt.setup, "boot all")
			w.Run(5 * time.Second)
			first := cores["n1"]
			for _, line := range tt.lines {
				if err := w.Do(line); err != nil {
					t.Fatal(err)
				}
			}
			if w.Violation() != nil {
				t.Fatal(w.Violation())
			}
			if got := heard[protocol.WatchdogArmed](first); len(got) != 1 || got[0].Timeout != tt.timeout {
				t.Errorf("armed: %+v, want %v", got, tt.timeout)
			}
			if got := w.byName["n1"].boots; got != tt.boots {
				t.Errorf("n1 has booted %d times, want %d", got, tt.boots)
			}
		})
	}
}

func TestPingHosts(t *testing.T) {
	results := func(f *fake) (words string) {
		for _, p := range heard[protocol.Pinged](f) {
			words += map[bool]string{true: "+", false: "-"}[p.OK]
		}
		return words
	}
	for script, want := range map[string]string{
		"run 10s": "+", "ping n1 down": "-", "ping n2 down": "+",
		"run 10s, ping n1 down, run 4s, ping n1 up": "+", "run 10s, ping n1 down, run 6s, ping n1 up": "+-+",
	} {
		w, cores := fakes(t, func(*fake, protocol.Event) []protocol.Effect { return nil }, "cluster nodes=n1,n2 ping=10.0.0.254", "boot all")
		for _, line := range append(words(script), "run 20s") {
			if err := w.Do(line); err != nil {
				t.Fatal(err)
			}
		}
		if got := results(cores["n1"]); got != want {
			t.Errorf("%s: n1 got %q, want %q", script, got, want)
		}
	}
}

func TestLifetimes(t *testing.T) {
	tests := []struct {
		kind  protocol.Lifetime
		lines string
		stays bool
	}{
		{protocol.LifetimeNodeLease, "run 5s", true},
		{protocol.LifetimeNodeLease, "run 20s", false},
		{protocol.LifetimeDaemon, "run 20s", true},
		{protocol.LifetimeDaemon, "run 20s, kill n1, run 1s", true},
		{protocol.LifetimeDaemon, "run 20s, kill n1, run 10s", false},
		{protocol.LifetimeForever, "run 20s, kill n1, run 1h", true},
		{protocol.LifetimeForever, "run 20s, pause n1, run 1h", true},
		{protocol.LifetimeForever, "run 20s, crash n1, run 1s", false},
	}
	for _, tt := range tests {
		on := func(f *fake, ev protocol.Event) []protocol.Effect {
			f.owners["web"] = f.opts.Node
			if f.first && f.opts.Node == "n1" {
				return []protocol.Effect{f.renewLease(10 * time.Second), f.operate(api.Start, 0), protocol.SetLifetime{Group: "web", Kind: tt.kind}}
			}
			return nil
		}
		w, cores := fakes(t, on, "cluster nodes=n1,n2", `group web "n1 10.0.0.1"`, "boot all")
		n1 := cores["n1"]
		for _, line := range words(tt.lines) {
			if err := w.Do(line); err != nil {
				t.Fatal(err)
			}
		}
		if got := ran(w.byName["n1"], "web/10.0.0.1"); got != tt.stays {
			t.Errorf("%q, %s: address present %t, want %t", tt.kind, tt.lines, got, tt.stays)
		}
		if set := heard[protocol.LifetimeSet](n1); len(set) != 1 || set[0].Lifetime != tt.kind {
			t.Errorf("%q: n1 got %+v", tt.kind, set)
		}
	}
}

// Two nodes are in contact only if each lists the other as a member.
func TestMembers(t *testing.T) {
	on := func(f *fake, ev protocol.Event) []protocol.Effect {
		if f.first && f.opts.Node == "n1" {
			return []protocol.Effect{protocol.Members{Nodes: f.opts.Config.Nodes[:2]}}
		}
		return chatter(f, ev)
	}
	_, cores := fakes(t, on, "cluster nodes=n1,n2,n3", "boot all", "run 2s")
	for node, want := range map[string]bool{"n1": true, "n2": true, "n3": true} {
		if got := received(cores[node]) > 0; got != want {
			t.Errorf("%s receives messages: %t", node, got)
		}
	}
	for _, ev := range cores["n3"].seen {
		if r, ok := ev.(protocol.Received); ok && r.Message.From == "n1" {
			t.Fatal("n3 hears n1, which no longer lists it as a member")
		}
	}
}
