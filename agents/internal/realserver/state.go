package realserver

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/clock/sysclock"
	"haven/internal/nodefile"
)

// state records the claims and the original settings.
type state struct {
	Boot      string                `json:"boot"`
	Addresses map[netip.Addr]*claim `json:"addresses"`
	// Settings are those that were raised, with the values found.
	Settings map[string]int `json:"settings,omitempty"`
	written  []byte         // the state as stored in the file
}

// claim records the owners of one address.
type claim struct {
	Owners []string `json:"owners"`
	// Found is set if the address was on lo before the first claim.
	Found bool `json:"found,omitempty"`
	// SuspendedBy is the owner that has taken the address off lo.
	SuspendedBy string `json:"suspended_by,omitempty"`
}

// add adds an owner and ends its suspension.
func (x *claim) add(owner string) {
	if !slices.Contains(x.Owners, owner) {
		x.Owners = append(x.Owners, owner)
		slices.Sort(x.Owners)
	}
	if x.SuspendedBy == owner {
		x.SuspendedBy = ""
	}
}

// release forgets the owner.
func (x *claim) release(owner string) {
	x.Owners = slices.DeleteFunc(x.Owners, func(s string) bool { return s == owner })
	if x.SuspendedBy == owner {
		x.SuspendedBy = ""
	}
}

func (h *Host) file() nodefile.File { return nodefile.Volatile(filepath.Join(h.Dir, "loopback.json")) }

// lockTimeout is how long a call waits for other processes.
const lockTimeout = 3 * time.Second

// lock excludes other processes. The kernel releases the lock if its holder
// dies.
func (h *Host) lock() (unlock func(), err error) {
	if err := os.MkdirAll(h.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("record the addresses on lo: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(h.Dir, "lock"), os.O_CREATE|os.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("record the addresses on lo: %w", err)
	}
	deadline := time.Now().Add(lockTimeout)
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case err == nil:
			return func() { f.Close() }, nil
		case !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, unix.EINTR):
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", f.Name(), err)
		case time.Now().After(deadline):
			f.Close()
			return nil, fmt.Errorf("lock %s: another process has held it for %s", f.Name(), lockTimeout)
		}
		time.Sleep(5 * time.Millisecond) // flock has no deadline
	}
}

// load reads the state. State from another boot is discarded.
func (h *Host) load() (*state, error) {
	s := new(state)
	b, err := h.file().Read()
	if err == nil {
		s, err = parseState(b)
	}
	// Read takes only an empty file for damaged. That is the remains of a power cut, and so from another boot.
	if err != nil && !errors.Is(err, nodefile.ErrAbsent) && !errors.Is(err, nodefile.ErrDamaged) {
		return nil, fmt.Errorf("%s cannot be read: %w; the addresses on lo stay unchanged until you fix or remove the file", h.file().Path(), err)
	}
	boot, _ := sysclock.BootID() // without the boot ID, all state counts as of this boot
	if s.Boot != boot {
		s = &state{Boot: boot}
	}
	if s.Addresses == nil {
		s.Addresses = map[netip.Addr]*claim{}
	}
	if s.Settings == nil {
		s.Settings = map[string]int{}
	}
	s.written = b
	return s, nil
}

func parseState(b []byte) (*state, error) {
	s := new(state)
	if err := json.Unmarshal(b, s); err != nil {
		return nil, err
	}
	for a, x := range s.Addresses {
		if x == nil {
			return nil, fmt.Errorf("empty entry for %s", a)
		}
		if err := config.CheckLoopbackAddress(a); err != nil {
			return nil, err
		}
	}
	for name := range s.Settings {
		if !slices.ContainsFunc(settings, func(s setting) bool { return s.name == name }) {
			return nil, fmt.Errorf("unknown setting %q", name)
		}
	}
	return s, nil
}

// save writes the state if it has changed. An empty state removes the file.
func (h *Host) save(s *state) error {
	if len(s.Addresses) == 0 && len(s.Settings) == 0 {
		s.written = nil
		if err := h.file().Remove(); err != nil {
			return fmt.Errorf("record the addresses on lo: %w", err)
		}
		return nil
	}
	b, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("record the addresses on lo: %w", err)
	}
	if bytes.Equal(b, s.written) {
		return nil
	}
	if err := h.file().Write(b); err != nil {
		return fmt.Errorf("record the addresses on lo: %w", err)
	}
	s.written = b
	return nil
}

// sorted returns the addresses in order, to make the changes deterministic.
func sorted(m map[netip.Addr]*claim) []netip.Addr {
	return slices.SortedFunc(maps.Keys(m), netip.Addr.Compare)
}
