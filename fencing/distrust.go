package fencing

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// distrust remembers the devices that have reported a running node as off. Once that node is silent, nothing could show
// the fault again, so each finding is also an empty file, which outlasts the daemon and a reboot. It is safe for
// concurrent use, and only set waits for the disk.
type distrust struct {
	dir string // empty: nothing is stored
	log *slog.Logger

	mu       sync.Mutex
	findings map[string]bool // by findingName
}

// loadDistrust returns the findings of earlier daemons.
func loadDistrust(dir string, log *slog.Logger) *distrust {
	x := &distrust{dir: dir, log: log, findings: map[string]bool{}}
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("earlier findings about the fence devices cannot be read", "error", err)
	}
	for _, file := range files {
		x.findings[file.Name()] = true
	}
	return x
}

// findingName identifies what a device is told about a target. So a correction ends a finding, but a new name, level or
// timeout does not.
func findingName(d config.FenceDevice, target string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", d.Agent, d.Params, target, targetPort(d, target)))
	return hex.EncodeToString(sum[:16])
}

// has reports whether the device has reported the target as off while the target was running.
func (x *distrust) has(d config.FenceDevice, target string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.findings[findingName(d, target)]
}

// set begins or ends a finding.
func (x *distrust) set(d config.FenceDevice, target string, distrusted bool) {
	name := findingName(d, target)
	x.mu.Lock()
	x.findings[name] = distrusted
	x.mu.Unlock()
	if x.dir == "" {
		return
	}
	if err := x.store(name, distrusted); err != nil {
		x.log.Warn("a finding about a fence device cannot be stored", "device", d.Name, "target", target, "error", err)
	}
}

func (x *distrust) store(name string, distrusted bool) error {
	file := nodefile.Durable(filepath.Join(x.dir, name)).WithDir(0o700)
	if !distrusted {
		return file.Remove()
	}
	if exists, _ := file.Exists(); exists { // each check of the device repeats its finding
		return nil
	}
	return file.Write(nil)
}

// checkUsable returns an error if a device must not be called for a target. Such a device could switch another machine
// off or on, and its "off" would prove nothing.
func (f *Fencer) checkUsable(ctx context.Context, d config.FenceDevice, target string) error {
	m, _ := f.programs.metadata(ctx, d.Agent) // some mistakes show without metadata
	found := unusableFor(f.mistakesOf(d, m), target)
	if found == nil && f.distrust.has(d, target) {
		found = wrongMachine(d, m, target)
	}
	if found == nil {
		return nil
	}
	return diag.Errorf("not used, because %s; %s", diag.Own(found.what), diag.Own(found.fix))
}

// mistakesOf returns the mistakes of a device in the present configuration. m may be nil.
func (f *Fencer) mistakesOf(d config.FenceDevice, m *agentMetadata) []mistake {
	f.mu.Lock()
	defer f.mu.Unlock()
	return findMistakes(d, m, f.devices)
}

// wrongMachine describes a device that has reported a running target as off.
func wrongMachine(d config.FenceDevice, m *agentMetadata, target string) *mistake {
	found := &mistake{
		what: fmt.Sprintf("it has reported %s as powered off while %s was online, so it does not control that machine", target, target),
		fix:  fmt.Sprintf("check that params names the controller of %s", target),
	}
	if whyTargetIgnored(d, m) == "" {
		found.fix = fmt.Sprintf("check that %q is the device's name for %s, or correct it in ports", targetPort(d, target), target)
	}
	return found
}
