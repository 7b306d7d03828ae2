// Package director makes the virtual services of [ipvs.NAME] follow the health of their real servers and the overrides
// of operators. Directors is the entry point. It combines which groups run on this node with the server health from
// checks.Engine, and updates the kernel's IPVS table to match.
package director

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"haven/agents/ipvs/director/ipvs"
	"haven/checks"
	"haven/cluster/api"
	"haven/config"
	"haven/internal/diag"
)

// Table is this node's IPVS table: ipvs.Table, or a fake in tests.
type Table interface {
	// List returns all services in the kernel, including foreign ones.
	List(ctx context.Context) ([]ipvs.Service, error)
	// Apply installs the wanted services and removes those in mine that are no
	// longer wanted. It leaves all others alone.
	Apply(ctx context.Context, want []ipvs.Service, mine []config.Virtual) (ipvs.Changes, error)
	// SetSync starts and stops the kernel's synchronisation of connections; mine are
	// daemons that were wanted earlier.
	SetSync(ctx context.Context, want ipvs.Sync, mine ...ipvs.Daemon) error
	// SetTimeouts sets how long the kernel remembers idle connections.
	SetTimeouts(ctx context.Context, t config.IdleTimeouts) error
}

// Checker checks the health of servers: checks.Engine, or a fake in tests.
type Checker interface {
	Set(targets []checks.Target)
	Health(key string) (checks.Health, bool)
}

// Options configures Directors. Table, Checker, Dir and Interface are
// required, and Open if a unit has a file.
type Options struct {
	Table   Table
	Checker Checker
	Dir     string // run directory, emptied by a boot
	Log     *slog.Logger
	// Notify receives all events; it may be nil. It must not block or call back.
	Notify func(Event)
	// Run runs a hook until it exits or ctx ends; nil disables hooks.
	Run func(ctx context.Context, argv []string) error
	// Interface returns the interface with the node's first address, the default
	// for connection synchronisation.
	Interface func() (string, error)
	// Present returns a test for this node's addresses, except those on lo; nil: none, so
	// no table is kept for a remaining address.
	Present func() (func(netip.Addr) bool, error)
	// Open reads an ldirectord.cf.
	Open func(path string) (File, error)
	// DelayConnections delays new connections until release is called; it may be nil.
	DelayConnections func() (release func(), err error)
	// Tune is called when the first service is installed, and again if the
	// kernel lost IPVS in between. It may be nil.
	Tune func()
}

// Unit is one director resource, ipvs::NAME or ldirectord::FILE, of a group that this node may run. A unit without a
// group is a director with everywhere = true; the node that has the director's address, by whatever means, reports the
// director's events.
type Unit struct {
	Group, Resource string
	// ID is the identity of the resource, if that is not Group and Resource. A unit keeps its services and their
	// connections for as long as its identity stays the same.
	ID        config.ResourceID
	Directors []config.Director
	// Addresses are those that the group removes when it stops.
	Addresses []netip.Addr
	// File is the ldirectord.cf that the directors come from; it is empty if the directors come from Haven's
	// configuration.
	File string
}

func (u Unit) key() unitKey {
	if u.ID != (config.ResourceID{}) {
		return keyOf(u.ID)
	}
	return unitKey{u.Group, u.Resource}
}

func keyOf(id config.ResourceID) unitKey { return unitKey{id.Group, id.Name} }

// unitKey is the identity of a unit, also in the record.
type unitKey struct {
	Group    string `json:"group"`
	Resource string `json:"resource"`
}

// Directors maintains the tables and the checks of this node's directors. Run
// has to be running; all methods may be called at any time and from many
// goroutines.
//
// A node that may run a group checks the group's servers all the time. The table is in the kernel where the group runs:
// from just before the group's addresses are added until they are removed, so clients never reach an address without
// the table.
type Directors struct {
	options Options
	record  *record
	kick    chan struct{} // requests a reconcile
	reread  chan struct{} // requests a check of the files
	hooks   *hooks

	// work is the lock for changing the kernel. It is taken before mu.
	work chan struct{}

	mu            sync.Mutex
	units         map[unitKey]*unit
	configured    chan struct{} // closed and replaced by each Configure
	hasConfig     bool          // Configure has been called
	tuned         bool          // Options.Tune has been called
	targetsStale  bool          // the check targets may have changed
	overrides     api.ServerOverrides
	frozen        func(group string) bool         // groups in maintenance; nil: none
	observed      map[config.Virtual]ipvs.Service // as last seen in the kernel
	applied       map[config.Virtual]ipvs.Service // last applied to the kernel
	desired       map[config.Virtual]ipvs.Service // like applied, but a failed service keeps its previous value
	rates         map[rateKey]rate
	synced        ipvs.Sync
	syncError     string
	lastErr       error                        // of the newest reconcile
	driftReported map[config.Virtual]time.Time // of the newest report
}

type unit struct {
	Unit
	pools map[string][]*pool // by director's name
	file  *watchedFile

	// known is set once a probe or an operation has shown whether the unit runs on this node. Until then its services
	// stay: the previous daemon may have added them.
	known  bool
	active bool
	// addressHere is set if the unit has no group, and either has no address or has its address on this node.
	addressHere bool
	// retired is set if the unit was removed from the configuration. The unit stays unchanged until it is stopped,
	// because its addresses are still on this node.
	retired bool
	// A start was announced at announced; the table is kept for that start until preinstalledUntil.
	preinstalledUntil, announced time.Time
	// The unit stopped at stoppedAt; the table is kept until lingerUntil for addresses that are still on this node.
	lingerUntil, stoppedAt time.Time

	// becameActive is set when the unit becomes active on this node. This node must then report the existing problems,
	// which another node reported so far.
	becameActive bool

	repaired time.Time
	drift    string
	release  func() // ends the delay of new connections
}

// Intervals and timeouts.
const (
	reconcileInterval   = time.Second      // between two checks of the table
	kernelTimeout       = 5 * time.Second  // of one change of the table
	preinstallTimeout   = 30 * time.Second // how long a table waits for its announced start
	lingerTimeout       = 3 * time.Second  // how long a table waits for addresses to go
	slowGroupTimeout    = 10 * time.Minute // limit for both while a slow group has an address on this node
	lingerPollInterval  = 20 * time.Millisecond
	maxConnectionDelay  = time.Second            // how long new connections wait at the most
	handshakeGrace      = 150 * time.Millisecond // for handshakes in progress
	driftReportInterval = time.Minute            // between two reports of changes by others
)

// New makes the directors of a node.
func New(o Options) (*Directors, error) {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Notify == nil {
		o.Notify = func(Event) {}
	}
	rec, err := openRecord(filepath.Join(o.Dir, "ipvs"))
	if err != nil {
		return nil, err
	}
	return &Directors{
		options:       o,
		record:        rec,
		kick:          make(chan struct{}, 1),
		reread:        make(chan struct{}, 1),
		hooks:         newHooks(o.Run, o.Log),
		work:          make(chan struct{}, 1),
		units:         map[unitKey]*unit{},
		configured:    make(chan struct{}),
		observed:      map[config.Virtual]ipvs.Service{},
		applied:       map[config.Virtual]ipvs.Service{},
		rates:         map[rateKey]rate{},
		driftReported: map[config.Virtual]time.Time{},
	}, nil
}

// lockWork acquires the work lock, unless ctx ends first.
func (d *Directors) lockWork(ctx context.Context) error {
	select {
	case d.work <- struct{}{}:
		return nil
	case <-ctx.Done():
		return diag.Errorf("wait for the kernel to finish an earlier change of the IPVS table: %w", context.Cause(ctx))
	}
}

func (d *Directors) unlockWork() { <-d.work }

// Configure sets the units that this node may run. It does not block. A removed unit stays in the table until it is
// stopped: its group's addresses are still on this node, and clients would be refused.
func (d *Directors) Configure(units []Unit) {
	now := time.Now()
	d.mu.Lock()
	before := d.units
	d.units = make(map[unitKey]*unit, len(units))
	for _, u := range units {
		x := before[u.key()]
		if x == nil {
			x = &unit{known: !d.record.hasUnit(u.key())}
		}
		if u.File == "" || x.File != u.File {
			x.file = nil
		}
		if u.File != "" && x.file == nil {
			x.file = &watchedFile{path: u.File, lock: make(chan struct{}, 1)}
		}
		if u.File != "" {
			u.Directors = x.Directors // set when the file is read
		}
		x.Unit = u
		x.retired = false
		x.rebuildPools(now)
		d.units[u.key()] = x
	}

	for key, x := range before {
		inUse := x.inTable(now) || x.release != nil
		if d.units[key] == nil && inUse {
			x.retired = true
			d.units[key] = x
		}
	}
	d.hasConfig = true
	d.targetsStale = true
	close(d.configured)
	d.configured = make(chan struct{})
	d.mu.Unlock()

	signal(d.reread)
	d.wake()
}

// rebuildPools rebuilds the unit's pools from its directors.
func (u *unit) rebuildPools(now time.Time) {
	pools := make(map[string][]*pool, len(u.Directors))
	for _, def := range u.Directors {
		pools[def.Name] = newPools(def, u.pools[def.Name], now)
	}
	u.pools = pools
}

// SetOverrides sets the operators' drain and disable overrides.
func (d *Directors) SetOverrides(overrides api.ServerOverrides) {
	d.mu.Lock()
	same := slices.Equal(d.overrides, overrides)
	d.overrides = slices.Clone(overrides)
	d.mu.Unlock()
	if !same {
		d.wake()
	}
}

// SetFrozen sets which groups are in maintenance or unmanaged. Manual changes
// to their services are kept. Check results and overrides are still applied to
// each server, so clients are not sent to a dead server during maintenance.
func (d *Directors) SetFrozen(frozen func(group string) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.frozen = frozen
}

// Changed must be called when the health of a target changes.
func (d *Directors) Changed() { d.wake() }

// Reload reads the files of all units again, with or without autoreload.
func (d *Directors) Reload() {
	d.mu.Lock()
	for _, u := range d.units {
		if u.file != nil {
			u.file.forceReload = true
		}
	}
	d.mu.Unlock()
	signal(d.reread)
}

func (d *Directors) wake() { signal(d.kick) }

// signal wakes the receiver of c without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run maintains the table until the context ends. It then leaves the table in
// the kernel, but ends any delay of new connections.
func (d *Directors) Run(ctx context.Context) {
	defer d.hooks.close()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		for _, u := range d.units {
			u.releaseConnections()
		}
	}()
	go d.watchFiles(ctx)
	for ctx.Err() == nil {
		next, err := d.reconcile(ctx)
		if err != nil && ctx.Err() == nil {
			d.options.Log.Debug("directors", "error", err)
		}
		timer := time.NewTimer(max(time.Until(next), 5*time.Millisecond))
		if err == nil && d.unused() {
			timer.Stop() // Configure signals
		}
		select {
		case <-d.kick:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
	}
	d.finalReconcile(ctx)
}

// unused reports whether this node has no director, and nothing of a former director is left in the kernel.
func (d *Directors) unused() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.units) == 0 && len(d.record.services()) == 0 && len(d.record.daemons()) == 0
}

// finalReconcile removes the table of a stopped group that was waiting for its addresses to go. An exiting daemon must
// not leave the table on a node that is now a real server.
func (d *Directors) finalReconcile(ctx context.Context) {
	d.mu.Lock()
	leaving := false
	for _, u := range d.units {
		leaving = leaving || !u.active && time.Now().Before(u.lingerUntil)
	}
	d.mu.Unlock()
	if !leaving {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), kernelTimeout)
	defer cancel()
	if _, err := d.reconcile(ctx); err != nil {
		d.options.Log.Warn("the table of a group that has stopped may still be in the kernel", "error", err)
	}
}
