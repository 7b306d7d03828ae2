package simulation

import (
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
)

func ran(n *node, key string) bool { return n.byKey[key] != nil && n.byKey[key].state == stateRunning }

func received(f *fake) (n int) {
	for _, ev := range f.seen {
		if _, ok := ev.(protocol.Received); ok {
			n++
		}
	}
	return n
}

// chatter sends a message to every other node at each tick.
func chatter(f *fake, ev protocol.Event) []protocol.Effect {
	if _, tick := ev.(protocol.Tick); !tick {
		return nil
	}
	var effects []protocol.Effect
	for _, n := range f.opts.Config.Nodes {
		if n.Name != f.opts.Node {
			effects = append(effects, f.send(n.Name, protocol.Message{Hello: &protocol.Hello{}}))
		}
	}
	return effects
}

func TestNetwork(t *testing.T) {
	tests := []struct {
		name   string
		lines  []string
		n1, n2 bool // whether the node hears its peer
	}{
		{"no fault", nil, true, true},
		{"cut", []string{"cut n1 n2"}, false, false},
		{"cut from all", []string{"cut n1"}, false, false},
		{"one way", []string{"cut n1>n2"}, true, false},
		{"one of two links", []string{"cut link=1 n1 n2"}, true, true},
		{"both links", []string{"cut link=1 n1 n2", "cut link=2 n1 n2"}, false, false},
		{"healed", []string{"cut n1", "heal n1"}, true, true},
		{"everything is lost", []string{"loss 1"}, false, false},
		{"messages below the size limit", []string{"mtu 1000"}, true, true},
		{"messages above the size limit", []string{"mtu 10"}, false, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w, cores := fakes(t, chatter, append([]string{"cluster nodes=n1,n2 links=2"}, append(tt.lines, "boot all", "run 2s")...)...)
			if w.Violation() != nil {
				t.Fatal(w.Violation())
			}
			if got := received(cores["n1"]) > 0; got != tt.n1 {
				t.Errorf("n1 hears n2: %t, want %t", got, tt.n1)
			}
			if got := received(cores["n2"]) > 0; got != tt.n2 {
				t.Errorf("n2 hears n1: %t, want %t", got, tt.n2)
			}
		})
	}
}

func TestAThirdNodeRelays(t *testing.T) {
	from := func(f *fake, name string) bool {
		for _, ev := range f.seen {
			if r, ok := ev.(protocol.Received); ok && r.Message.From == name {
				return true
			}
		}
		return false
	}
	for _, relay := range []string{"relay", "norelay"} {
		_, cores := fakes(t, chatter, "cluster nodes=n1,n2,n3", relay, "cut n1 n2", "boot all", "run 1s")
		if got := from(cores["n1"], "n2"); got != (relay == "relay") {
			t.Errorf("%s: n1 hears n2: %t", relay, got)
		}
	}
}

func TestClocks(t *testing.T) {
	w, _ := fakes(t, chatter, "cluster nodes=n1,n2", "boot all")
	n := w.byName["n1"]
	n.clock.bootRate, n.clock.rawRate = 4000, -4000
	w.Run(100 * time.Second)
	before := n.clocks()
	if boot, raw := before.Boot-10*time.Second, before.Raw-10*time.Second; boot != 100400*time.Millisecond || raw != 99600*time.Millisecond {
		t.Errorf("after 100 s the clocks read %s and %s", boot, raw)
	}
	if err := w.Do("suspend n1 50s"); err != nil {
		t.Fatal(err)
	}
	w.Run(60 * time.Second)
	after := n.clocks()
	if d := after.Boot - before.Boot; d < 60*time.Second {
		t.Errorf("CLOCK_BOOTTIME counted %s of a minute with a suspend in it", d)
	}
	if d := after.Raw - before.Raw; d > 11*time.Second {
		t.Errorf("CLOCK_MONOTONIC_RAW counted %s, though it stood still for 50 s", d)
	}
	if d := after.Longest(before); d < 60*time.Second {
		t.Errorf("Longest is %s, want at least a minute", d)
	}
	if err := w.Do("crash n1"); err != nil {
		t.Fatal(err)
	}
	if err := w.Do("boot n1"); err != nil {
		t.Fatal(err)
	}
	if got := n.clocks().Boot; got > 11*time.Second {
		t.Errorf("after a boot the clock reads %s", got)
	}
}

// owner makes n1 start the first resource once and renew its lease in every step.
func owner(lease time.Duration) behaviour {
	return func(f *fake, ev protocol.Event) []protocol.Effect {
		f.owners["web"] = f.opts.Node
		if f.opts.Node != "n1" {
			return nil
		}
		if f.first && f.opts.NodeLease.IsZero() {
			return []protocol.Effect{f.renewLease(lease), f.operate(api.Start, 0)}
		}
		return []protocol.Effect{f.renewLease(lease)}
	}
}

func TestAddressesGoWithTheirDaemon(t *testing.T) {
	tests := []struct {
		name        string
		end         string
		here, there time.Duration // after end: when the address is still present, and when it is gone
	}{
		{"killed", "kill n1", 1900 * time.Millisecond, 3600 * time.Millisecond},
		{"paused", "pause n1", 1900 * time.Millisecond, 3600 * time.Millisecond},
		{"alive", "run 1ms", time.Hour, 0},
		{"restarted in time", "kill n1 # and back", time.Hour, 0},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w, _ := fakes(t, owner(3600*time.Millisecond), "cluster nodes=n1,n2", `group web "n1 10.0.0.1"`, "boot all", "run 10s", tt.end)
			n := w.byName["n1"]
			if tt.name == "restarted in time" {
				w.Run(time.Second)
				if err := w.Do("restart n1"); err != nil {
					t.Fatal(err)
				}
			}
			if !ran(n, "web/10.0.0.1") {
				t.Fatal("the address is missing at the start")
			}
			w.Run(tt.here)
			if !ran(n, "web/10.0.0.1") {
				t.Errorf("the address is gone %s later", tt.here)
			}
			if tt.there > 0 {
				w.Run(tt.there - tt.here)
				if ran(n, "web/10.0.0.1") {
					t.Errorf("the address is still present %s later", tt.there)
				}
			}
		})
	}
}

func TestServicesOutliveTheDaemonAndNotTheBoot(t *testing.T) {
	w, _ := fakes(t, owner(3600*time.Millisecond), "cluster nodes=n1,n2", `group web "n1 httpd"`, "boot all", "run 10s", "kill n1", "run 1h")
	n := w.byName["n1"]
	if !ran(n, "web/httpd") {
		t.Error("the service stopped when the daemon died")
	}
	for _, line := range []string{"crash n1", "boot n1"} {
		if err := w.Do(line); err != nil {
			t.Fatal(err)
		}
	}
	if ran(n, "web/httpd") {
		t.Error("the service survived a power cut")
	}
}

func TestAPausedDaemonFindsItsQueue(t *testing.T) {
	drop := false
	on := func(f *fake, ev protocol.Event) []protocol.Effect {
		effects := chatter(f, ev)
		if f.opts.Node == "n1" && drop {
			effects = append(effects, protocol.DropInput{})
		}
		return effects
	}
	for _, drop = range []bool{false, true} {
		w, cores := fakes(t, on, "cluster nodes=n1,n2", "boot all", "run 1s", "pause n1")
		before := received(cores["n1"])
		w.Run(3 * time.Second)
		if got := received(cores["n1"]); got != before {
			t.Fatalf("a paused daemon received %d messages", got-before)
		}
		if err := w.Do("resume n1"); err != nil {
			t.Fatal(err)
		}
		got := received(cores["n1"]) - before
		if drop && got > 1 || !drop && got < 25 {
			t.Errorf("drop %t: the resumed daemon received %d messages", drop, got)
		}
	}
}

func TestATransactionIsThereWholeOrNotAtAll(t *testing.T) {
	on := at("n1", func(*fake) []protocol.Effect { return []protocol.Effect{entry("one")} })
	w, cores := fakes(t, on, "cluster nodes=n1,n2", "boot n1", "crash n1", "boot n1")
	if got := cores["n1"].opts.Stored; len(got.Entries) != 0 || got.Identity.Lineage != "" {
		t.Errorf("an interrupted transaction left data: %+v", got)
	}
	w.Run(time.Second)
	for _, line := range []string{"crash n1", "boot n1"} {
		if err := w.Do(line); err != nil {
			t.Fatal(err)
		}
	}
	if got := cores["n1"].opts.Stored; len(got.Entries) != 1 || got.Identity.Lineage != "l" {
		t.Errorf("a finished transaction was lost: %+v", got)
	}
}

func TestAStartThatComesTooLateIsNotBegun(t *testing.T) {
	on := func(f *fake, ev protocol.Event) []protocol.Effect {
		f.owners["web"] = "n1"
		return at("n1", func(f *fake) []protocol.Effect {
			return []protocol.Effect{f.renewLease(time.Hour), f.operate(api.Start, 0)}
		})(f, ev)
	}
	w, cores := fakes(t, on, "cluster nodes=n1,n2", `group web "n1 httpd"`, "boot n1", "pause n1 2s", "run 5s")
	if ran(w.byName["n1"], "web/httpd") {
		t.Error("the resource was started after its deadline")
	}
	var late bool
	for _, ev := range cores["n1"].seen {
		if r, ok := ev.(protocol.Result); ok && r.Outcome == api.Late {
			late = true
		}
	}
	if !late {
		t.Error("the core got no result with the outcome Late")
	}
}

// A start that cannot be killed may complete long after its timeout.
func TestALateStart(t *testing.T) {
	w, _ := fakes(t, owner(time.Hour), "cluster nodes=n1,n2", `group web "n1 nfs" start=2s`, "fail n1 web/nfs hang-start unkillable", "boot n1", "run 10s")
	n := w.byName["n1"]
	if r := n.byKey["web/nfs"]; r.state == stateRunning || !r.present() {
		t.Error("while its start hangs, the resource must be present but not running")
	}
	w.Run(time.Minute)
	if !ran(n, "web/nfs") {
		t.Error("the start never completed")
	}
}
