package director

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"haven/agents/ipvs/director/ipvs"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// record lists the services that this node has added to the kernel's table,
// so that a restarted daemon can distinguish them from foreign ones.
type record struct {
	file nodefile.File // volatile, because a power cut erases the table too

	mu       sync.Mutex
	Services []config.Virtual `json:"services"`
	Units    []unitKey        `json:"units"`   // whose group runs on this node
	Daemons  []ipvs.Daemon    `json:"daemons"` // of the synchronisation
}

// openRecord reads the record. No record exists after a boot.
func openRecord(dir string) (*record, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, diag.Errorf("create the directors' state directory: %w", err)
	}
	file := nodefile.Volatile(filepath.Join(dir, "table.json"))
	r, err := file.ReadJSON[record]()
	if err != nil && !errors.Is(err, nodefile.ErrAbsent) {
		return nil, diag.Errorf("read the record of this node's IPVS table: %w; run ipvsadm --clear, then remove %s", err, file.Path())
	}
	r.file = file
	return &r, nil
}

func (r *record) hasUnit(k unitKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Contains(r.Units, k)
}

func (r *record) services() []config.Virtual {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.Services)
}

// drop forgets that a unit's group runs on this node.
func (r *record) drop(k unitKey) {
	r.mu.Lock()
	units := slices.DeleteFunc(slices.Clone(r.Units), func(u unitKey) bool { return u == k })
	services := r.Services
	r.mu.Unlock()
	_ = r.write(services, units) // the next write reports the error
}

// write replaces the record if it has changed. The record is written before a service is added to the table and after a
// service has been removed, so that the table never has an unrecorded service of Haven's.
func (r *record) write(services []config.Virtual, units []unitKey) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Equal(r.Services, services) && slices.Equal(r.Units, units) {
		return nil
	}
	if err := r.save(&record{Services: services, Units: units, Daemons: r.Daemons}); err != nil {
		return err
	}
	r.Services = slices.Clone(services)
	r.Units = slices.Clone(units)
	return nil
}

func (r *record) daemons() []ipvs.Daemon {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.Daemons)
}

// writeDaemons records the daemons that run, or are about to be started or stopped.
func (r *record) writeDaemons(d []ipvs.Daemon) error {
	slices.SortFunc(d, func(a, b ipvs.Daemon) int { return strings.Compare(a.String(), b.String()) })
	d = slices.Compact(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Equal(r.Daemons, d) {
		return nil
	}
	if err := r.save(&record{Services: r.Services, Units: r.Units, Daemons: d}); err != nil {
		return err
	}
	r.Daemons = slices.Clone(d)
	return nil
}

func (r *record) save(content *record) error {
	if err := r.file.WriteJSON(content); err != nil {
		return diag.Errorf("record the IPVS table: %w", err)
	}
	return nil
}
