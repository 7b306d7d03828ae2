package watchdog

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// fakeMachine has watchdog drivers below a directory, and records what is run and opened.
type fakeMachine struct {
	t       *testing.T
	root    string
	loads   map[string]string // the identity of the driver that each program loads
	drivers int
	calls   []string
}

func (m *fakeMachine) load(identity string) {
	name := "watchdog" + strconv.Itoa(m.drivers)
	m.drivers++
	for _, file := range []string{"dev/watchdog", "dev/" + name, "sys/class/watchdog/" + name + "/identity"} {
		path := filepath.Join(m.root, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			m.t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(identity+"\n"), 0o644); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *fakeMachine) Run(_ context.Context, c process.Command) (process.Output, error) {
	program := filepath.Base(c.Path)
	m.calls = append(m.calls, program)
	identity, ok := m.loads[program]
	if !ok {
		return process.Output{}, errors.New("it has failed")
	}
	m.load(identity)
	return process.Output{}, nil
}

func TestHardwareIsPreferredToSoftdog(t *testing.T) {
	const intel = "iTCO_wdt"
	softdog := map[string]string{"modprobe": softdogIdentity}
	for _, c := range []struct {
		name     string
		loaded   []string
		loads    map[string]string
		firstErr error // of /dev/watchdog
		want     string
		fails    bool
	}{
		{name: "hardware", loaded: []string{intel}, want: "watchdog"},
		{name: "none", loads: softdog, want: "udevadm modprobe watchdog"},
		{name: "softdog is loaded", loaded: []string{softdogIdentity}, want: "watchdog"},
		{name: "udev is late", loads: map[string]string{"udevadm": intel}, want: "udevadm watchdog"},
		{name: "softdog came first", loaded: []string{softdogIdentity, intel}, want: "watchdog1"},
		{name: "systemd has it", loaded: []string{intel}, loads: softdog, firstErr: unix.EBUSY,
			want: "watchdog modprobe watchdog1"},
		{name: "systemd has softdog", loaded: []string{softdogIdentity}, firstErr: unix.EBUSY, want: "watchdog", fails: true},
		{name: "a shortage", loaded: []string{intel}, loads: softdog, firstErr: unix.EMFILE, want: "watchdog", fails: true},
		{name: "no module", want: "udevadm modprobe", fails: true},
	} {
		m := &fakeMachine{t: t, root: t.TempDir(), loads: c.loads}
		for _, identity := range c.loaded {
			m.load(identity)
		}
		open := func(device string) (*Watchdog, error) {
			m.calls = append(m.calls, filepath.Base(device))
			if filepath.Base(device) == "watchdog" && c.firstErr != nil {
				return nil, c.firstErr
			}
			return new(Watchdog), nil
		}
		_, err := finder{root: m.root, programs: m, log: slog.New(slog.DiscardHandler), open: open}.openBest()
		if got := strings.Join(m.calls, " "); got != c.want || (err != nil) != c.fails {
			t.Errorf("%s: calls %q, want %q; error: %v", c.name, got, c.want, err)
		}
	}
}

func TestNamedDeviceIsReplacedOnlyIfUnreliable(t *testing.T) {
	softdog := map[string]string{"modprobe": softdogIdentity}
	for _, c := range []struct {
		name          string
		others        []string
		loads         map[string]string
		refusal, want error
		last          string // the last call
	}{
		{name: "other hardware", others: []string{i6300esbIdentity}, refusal: errMayNeverReset, last: "watchdog1"},
		{name: "softdog", loads: softdog, refusal: errMayNeverReset, last: "watchdog1"},
		{name: "the only device", refusal: errMayNeverReset, want: errMayNeverReset, last: "modprobe"},
		{name: "a busy device", loads: softdog, refusal: unix.EBUSY, want: unix.EBUSY, last: "watchdog0"},
	} {
		m := &fakeMachine{t: t, root: t.TempDir(), loads: c.loads}
		m.load(tcoIdentity)
		for _, identity := range c.others {
			m.load(identity)
		}
		open := func(device string) (*Watchdog, error) {
			m.calls = append(m.calls, filepath.Base(device))
			if identityOf(m.root, device) == tcoIdentity {
				return nil, c.refusal
			}
			return new(Watchdog), nil
		}
		f := finder{root: m.root, programs: m, log: slog.New(slog.DiscardHandler), open: open}
		_, err := f.openOrReplace(filepath.Join(m.root, "dev/watchdog0"))
		if !errors.Is(err, c.want) || m.calls[len(m.calls)-1] != c.last {
			t.Errorf("%s: calls %q and error %v, want %s last and error %v", c.name, m.calls, err, c.last, c.want)
		}
	}
}
