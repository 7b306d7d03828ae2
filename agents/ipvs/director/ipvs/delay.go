package ipvs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"haven/internal/nodefile"
)

// sysctlDir is the directory of the IPVS sysctls
// (Documentation/networking/ipvs-sysctl.rst).
const sysctlDir = "/proc/sys/net/ipv4/vs"

// ConnectionDelay delays new connections just before the virtual addresses move. The
// kernel drops their first packet, so clients retry a second later and reach
// the other node. Existing connections and handshakes in progress continue.
//
// It uses the kernel's low-memory defence: drop_packet = 3 drops one in am_droprate new connections. The old settings
// are saved first, so that the next daemon can restore them with ReleaseStale if this daemon is killed.
type ConnectionDelay struct {
	// File is where the old settings are saved.
	File string

	settings string // overrides the directory, for tests
}

// delaySettings are the settings, in the order in which they are put back.
var delaySettings = []string{"drop_packet", "am_droprate"}

func (d *ConnectionDelay) path(name string) string {
	if d.settings == "" {
		return filepath.Join(sysctlDir, name)
	}
	return filepath.Join(d.settings, name)
}

func (d *ConnectionDelay) saved() nodefile.File { return nodefile.Volatile(d.File) }

// Begin delays new connections until release is called. It fails if a delay is
// already active.
func (d *ConnectionDelay) Begin() (release func(), err error) {
	if exists, _ := d.saved().Exists(); exists { // in doubt, the write fails too
		return nil, errors.New("delay new connections: already delayed")
	}
	was := map[string]string{}
	for _, name := range delaySettings {
		old, err := os.ReadFile(d.path(name))
		if err != nil {
			return nil, fmt.Errorf("delay new connections: %w", err)
		}
		was[name] = strings.TrimSpace(string(old))
	}

	release = func() { _ = d.restore(was) }
	if err := d.enable(was); err != nil {
		release()
		return nil, fmt.Errorf("delay new connections: %w", err)
	}
	return release, nil
}

// enable saves the previous settings, and makes the kernel drop every new connection's first packet.
func (d *ConnectionDelay) enable(previous map[string]string) error {
	if err := d.saved().WriteJSON(previous); err != nil {
		return err
	}
	// am_droprate takes effect when drop_packet is written.
	if err := os.WriteFile(d.path("am_droprate"), []byte("1"), 0o644); err != nil {
		return err
	}
	return os.WriteFile(d.path("drop_packet"), []byte("3"), 0o644)
}

func (d *ConnectionDelay) restore(was map[string]string) error {
	var failed error
	for _, name := range delaySettings {
		if old, ok := was[name]; ok {
			failed = errors.Join(failed, os.WriteFile(d.path(name), []byte(old), 0o644))
		}
	}
	if failed == nil {
		failed = d.saved().Remove()
	}
	return failed
}

// ReleaseStale releases a delay that a killed daemon left behind.
func (d *ConnectionDelay) ReleaseStale() error {
	was, err := d.saved().ReadJSON[map[string]string]()
	if errors.Is(err, nodefile.ErrAbsent) {
		return nil
	}
	if err != nil || len(was) == 0 {
		was = map[string]string{"drop_packet": "0"} // a damaged file: use the kernel's default
	}
	if err := d.restore(was); err != nil {
		return fmt.Errorf("end the delay of new connections that the previous daemon left: %w; to fix it manually, run: "+
			"sysctl -w net.ipv4.vs.drop_packet=0", err)
	}
	return nil
}

// EnableExpiry makes the kernel drop state that points to a removed server. That server's connections end instead of
// hanging, and persistent clients of a server with weight 0 are rescheduled. It returns the sysctls that it changed.
func EnableExpiry() ([]string, error) {
	var changed []string
	var failed error
	for _, name := range []string{"expire_nodest_conn", "expire_quiescent_template"} {
		path := filepath.Join(sysctlDir, name)
		old, err := os.ReadFile(path)
		if err == nil && strings.TrimSpace(string(old)) == "0" {
			err = os.WriteFile(path, []byte("1"), 0o644)
			if err == nil {
				changed = append(changed, "net.ipv4.vs."+name+" = 1")
			}
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("set net.ipv4.vs.%s: %w", name, err))
		}
	}
	return changed, failed
}
