package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// fakeMachine is a sysfs, and the prober of its disks.
type fakeMachine struct {
	*Watcher
	t        *testing.T
	response map[string]probePhase // by path; by default a disk answers
	pending  map[string]bool
	probes   int
	writes   int
}

func newFakeMachine(t *testing.T) *fakeMachine {
	m := &fakeMachine{t: t, response: map[string]probePhase{}, pending: map[string]bool{}}
	m.Watcher = &Watcher{sys: Sysfs(t.TempDir()), prober: m}
	return m
}

func (m *fakeMachine) begin(path string) {
	if !m.pending[path] {
		m.probes++
	}
	m.pending[path] = true
}

func (m *fakeMachine) collect(path string) probePhase {
	if !m.pending[path] {
		return probeNone
	}
	phase, set := m.response[path]
	if !set {
		phase = probeAnswered
	}
	m.pending[path] = phase == probeWaiting || phase == probeRequested
	return phase
}

func (*fakeMachine) close() {}

func (m *fakeMachine) set(name, attribute, text string) {
	path := m.sys.file(name, attribute)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		m.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text+"\n"), 0o644); err != nil {
		m.t.Fatal(err)
	}
}

func (m *fakeMachine) completeWrite(name string) {
	m.writes++
	m.set(name, "stat", fmt.Sprint("7 0 56 3 ", m.writes, " 0 8 ", 4*m.writes, " 0 4 4"))
}

// after returns the sample of a disk after that many more seconds.
func (m *fakeMachine) after(seconds int, name string) (s Sample) {
	d := blockDevice(name)
	for range seconds {
		s = m.Sample([]Disk{d})[d]
	}
	return s
}

func (m *fakeMachine) want(when string, got, want Sample) {
	m.t.Helper()
	if got != want {
		m.t.Errorf("%s: %+v, want %+v", when, got, want)
	}
}

// A suspended device counts no request in flight, so only the probe shows the hang.
func TestIdleDiskHangsAndReturns(t *testing.T) {
	m := newFakeMachine(t)
	m.want("before the first probe", m.after(1, "sda"), Sample{})
	m.want("idle", m.after(60, "sda"), Sample{Works: true})
	m.response["/dev/sda"] = probeWaiting
	m.want("hung", m.after(30, "sda"), Sample{Waiting: 30 * time.Second})
	delete(m.response, "/dev/sda")
	m.want("back", m.after(1, "sda"), Sample{Works: true})
}

func TestSlowDiskIsNotHung(t *testing.T) {
	m := newFakeMachine(t)
	m.after(3, "sda")
	m.response["/dev/sda"] = probeWaiting // behind a long queue
	for range 100 {
		m.completeWrite("sda")
		m.want("between two completions", m.after(8, "sda"), Sample{Waiting: 7 * time.Second, Works: true})
	}
}

// The device mapper counts requests and sectors when they are submitted.
func TestNewRequestsAreNoAnswer(t *testing.T) {
	m := newFakeMachine(t)
	m.response["/dev/dm-0"] = probeWaiting
	for n := range 31 {
		m.set("dm-0", "stat", fmt.Sprintln(49+n, 0, 2096+8*n, 20, n, 0, 8*n, 12, 2*n, 1000*n, 32, 0, 0, 0, 0, 0, 0))
		m.want("hung", m.after(1, "dm-0"), Sample{Waiting: time.Duration(n) * time.Second})
	}
}

func TestBusyDiskIsProbedOnce(t *testing.T) {
	m := newFakeMachine(t)
	for range 60 {
		m.completeWrite("sda")
		m.after(1, "sda")
	}
	if m.probes != 1 {
		t.Errorf("%d probes", m.probes)
	}
}

func TestOnlyWritesHang(t *testing.T) {
	for _, c := range []struct {
		driver, inFlight string
		want             Sample
	}{
		{"mq", "0 3", Sample{Waiting: 30 * time.Second}},
		{"dm", "0 3", Sample{Waiting: 30 * time.Second}},
		{"md", "0 3", Sample{Works: true}},
		{"dm", "0 4294967295", Sample{Works: true}}, // the counter has underflowed
	} {
		m := newFakeMachine(t)
		m.set("x", c.driver, "")
		m.after(2, "x")
		m.set("x", "inflight", c.inFlight)
		m.want(c.driver+" "+c.inFlight, m.after(30, "x"), c.want)
	}
}

func TestWritesWithoutStatistics(t *testing.T) {
	m := newFakeMachine(t)
	m.set("sda", "mq", "")
	m.set("sda", "queue/iostats", "0")
	m.set("sda", "inflight", "0 3")
	m.want("after a minute", m.after(60, "sda"), Sample{Works: true})
}

func TestOneLongRequestOfAVolume(t *testing.T) {
	m := newFakeMachine(t)
	m.set("dm-0", "dm/name", "vg0-r0")
	m.set("dm-0", "slaves/sda", "")
	m.after(2, "dm-0")
	m.set("dm-0", "inflight", "0 1")
	for range 60 {
		m.completeWrite("sda")
		m.want("while its disk works", m.after(1, "dm-0"), Sample{Works: true})
	}
	m.want("after its disk has stopped", m.after(30, "dm-0"), Sample{Waiting: 30 * time.Second})
}

func TestFailingDiskNeitherWorksNorHangs(t *testing.T) {
	m := newFakeMachine(t)
	m.response["/dev/sda"] = probeFailed
	for range 60 {
		m.completeWrite("sda") // the kernel counts errors too
		m.want("failing", m.after(1, "sda"), Sample{})
	}
	if m.probes > 6 {
		t.Errorf("%d probes have flooded the kernel log", m.probes)
	}
	delete(m.response, "/dev/sda")
	m.want("repaired", m.after(11, "sda"), Sample{Works: true})
}

func TestStoppedProberProvesNothing(t *testing.T) {
	m := newFakeMachine(t)
	m.after(2, "sda")
	m.response["/dev/sda"] = probeRequested
	m.want("after a minute", m.after(60, "sda"), Sample{})
}

func TestMultipath(t *testing.T) {
	m := newFakeMachine(t)
	m.set("dm-1", "slaves/dm-0", "")
	m.set("dm-0", "dm/uuid", "mpath-3600140501")
	m.set("dm-0", "slaves/sda", "")
	m.set("dm-0", "slaves/sdb", "")
	m.response["/dev/dm-1"] = probeWaiting
	m.response["/dev/sda"] = probeWaiting
	m.want("one path hangs", m.after(31, "dm-1"), Sample{Waiting: 30 * time.Second, PathWorks: true})
	m.response["/dev/sdb"] = probeFailed
	m.want("no path works", m.after(2, "dm-1"), Sample{Waiting: 32 * time.Second})
}

func TestDisksBelowDRBD(t *testing.T) {
	m := newFakeMachine(t)
	m.set("dm-5", "slaves/drbd0", "")
	m.set("drbd0", "slaves/dm-0", "")
	m.set("drbd0", "slaves/sdb", "")
	m.set("dm-0", "slaves/sda", "")
	for name, want := range map[string][]string{
		"dm-5":  {"dm-0", "sdb"},
		"drbd0": {"dm-0", "sdb"},
		"dm-0":  {"dm-0"},
		"drbd1": nil, // it is diskless
	} {
		if got := m.sys.LocalDevices(name); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}
