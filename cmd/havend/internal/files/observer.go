package files

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/cmd/havend/internal/peers"
	"haven/config"
	"haven/internal/atomicfile"
	"haven/internal/mountinfo"
	"haven/internal/process"
	"haven/resources/servicefiles"
	"haven/resources/servicefiles/access"
)

const (
	// maxObserved limits the paths that are kept for one service. The limit is doubled for written paths and tripled
	// for paths in /etc, so that served documents crowd out neither.
	maxObserved = 2000
	// maxInspected limits the processes of one service whose open files are looked at. The others are mostly alike.
	maxInspected    = 8
	inspectInterval = time.Minute
	// rewatchInterval is the time after which the directories are searched again, for new mounts and lost events.
	rewatchInterval = time.Hour
)

// observer records which files the services that run on this node open. It is safe for concurrent use.
type observer struct {
	opts    Options
	watcher *access.Watcher // only run uses it; nil until there is a service, or if the kernel refuses

	mu        sync.Mutex                 // never held during I/O
	services  map[string]observedService // by unit, without the suffix; never modified
	addresses []string
	used      map[string]map[string]bool // whether a path was written, by the key of its service
	unsaved   bool
}

type observedService struct {
	key   string // see keyOf
	group string
}

// keyOf returns the name under which the files of a service are kept. The key outlasts the renaming of the group.
func keyOf(s servicefiles.Service) string { return agents.Key(s.ID) }

func newObserver(o Options) *observer {
	return &observer{opts: o, used: map[string]map[string]bool{}}
}

// Observe records which files the services on this node open, until ctx ends. It then saves them for the next daemon. It
// may hang on a file system.
func (s *Service) Observe(ctx context.Context) { s.observer.run(ctx) }

func (o *observer) run(ctx context.Context) {
	o.load()
	var configured *config.Cluster
	var watched, inspected time.Time
	var owned map[string]string
	for ctx.Err() == nil {
		changed := o.opts.View.Changed()
		if c, _ := o.opts.View.Config(); c != configured || time.Since(watched) > rewatchInterval {
			o.configure(ctx, c)
			configured = c
			watched = time.Now()
		}
		if now := o.ownedGroups(); !maps.Equal(now, owned) {
			owned = now
			// Inspect soon, but not at once, because a failover needs the machine now.
			inspected = time.Now().Add(time.Second - inspectInterval)
		}
		if time.Since(inspected) >= inspectInterval {
			o.forget(owned)
			o.prune()
			o.inspect(owned)
			o.save()
			inspected = time.Now()
		}
		select {
		case <-changed:
			_ = process.Pause(ctx, 10*time.Millisecond) // a failover changes the status many times
		case <-time.After(inspectInterval - time.Since(inspected)):
		case <-ctx.Done():
		}
	}
	o.save()
}

// ownedGroups returns the states of the groups with services that this node owns.
func (o *observer) ownedGroups() map[string]string {
	owned := map[string]string{}
	for _, g := range o.opts.View.Status().Groups {
		if g.Owner == o.opts.Node && g.HasServices {
			owned[g.Name] = string(g.State)
		}
	}
	return owned
}

// configure observes the services of c that may run on this node. A standby watches too, so as not to miss a start.
func (o *observer) configure(ctx context.Context, c *config.Cluster) {
	services := map[string]observedService{}
	var storage []string
	for group, set := range servicefiles.Of(c) {
		if len(set.Nodes) < 2 || !slices.Contains(set.Nodes, o.opts.Node) {
			continue
		}
		storage = set.Storage
		for _, s := range set.Services {
			observed := observedService{key: keyOf(s), group: group}
			services[withoutSuffix(o.opts.ScopeName(s.ID.Group, s.ID.Name))] = observed
			if s.Unit != "" {
				services[withoutSuffix(s.RealUnit())] = observed
			}
		}
	}
	var addresses, roots []string
	if len(services) > 0 {
		addresses = ownAddresses(c)
		roots = servicefiles.WatchedDirs
	}
	o.mu.Lock()
	isFirst := len(o.services) == 0 && len(services) > 0
	o.services = services
	o.addresses = addresses
	o.mu.Unlock()

	if isFirst && o.watcher == nil {
		watcher, err := access.NewWatcher()
		if err != nil {
			o.opts.Log.Info("cannot see which files the services open: "+
				"if a service uses files that its configuration does not name, list them in the group's files setting", "reason", err)
			return
		}
		o.watcher = watcher
		go watcher.Run(ctx, o.record)
	}
	if o.watcher != nil {
		offLimits := slices.Concat(storage, o.machine().OtherMounts)
		o.watcher.Watch(roots, func(dir string) bool { return slices.Contains(offLimits, dir) || !servicefiles.MayBeCompared(dir) })
	}
}

func withoutSuffix(unit string) string { return strings.TrimSuffix(unit, path.Ext(unit)) }

// maxAddresses limits ownAddresses.
const maxAddresses = 32

// ownAddresses returns the addresses of this node that do not belong to a group.
func ownAddresses(c *config.Cluster) (own []string) {
	virtual := map[netip.Addr]bool{}
	for i := range c.Groups {
		for _, a := range c.Groups[i].Addresses() {
			virtual[a] = true
		}
	}
	all, _ := net.InterfaceAddrs() // after an error, the addresses in [nodes] still count
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		if err == nil && prefix.Addr().IsGlobalUnicast() && !virtual[prefix.Addr()] && len(own) < maxAddresses {
			own = append(own, prefix.Addr().String())
		}
	}
	return own
}

// machine returns this node's addresses and present mounts.
func (o *observer) machine() servicefiles.Machine {
	mounts, _ := mountinfo.Read(mountinfo.Self) // the groups' own mount points are known even after an error
	m := servicefiles.MachineWith(mounts)
	o.mu.Lock()
	defer o.mu.Unlock()
	m.Addresses = o.addresses
	return m
}

// unitOf returns the unit of a process, without its suffix. Without systemd, it returns the scope that the process would
// have. It returns "" if the process has exited.
func (o *observer) unitOf(pid int) string {
	if o.opts.HasScopes {
		// The first unit counts: the cgroups below may be units of a container or of a rehearsal.
		for name := range strings.SplitSeq(process.Cgroup(pid), "/") {
			if suffix := path.Ext(name); suffix == ".service" || suffix == ".scope" {
				return withoutSuffix(name)
			}
		}
		return ""
	}
	text, _ := process.Environment(pid) // empty if the process has exited
	variables := map[string]string{}
	for entry := range strings.SplitSeq(string(text), "\x00") {
		name, value, _ := strings.Cut(entry, "=")
		variables[name] = value
	}
	return withoutSuffix(o.opts.ScopeName(variables["HAVEN_GROUP"], variables["HAVEN_RESOURCE"]))
}

// serviceOf returns the key of the service that a process belongs to, or "". An instance such as postfix@- belongs to postfix.
func (o *observer) serviceOf(pid int) string {
	unit := o.unitOf(pid)
	o.mu.Lock()
	defer o.mu.Unlock()
	if s, ok := o.services[unit]; ok {
		return s.key
	}
	template, _, _ := strings.Cut(unit, "@")
	return o.services[template].key
}

// record keeps the events of the services' processes.
func (o *observer) record(events []access.Event) {
	keys := map[int]string{}
	for _, e := range events {
		if _, isKnown := keys[e.PID]; !isKnown {
			keys[e.PID] = o.serviceOf(e.PID)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range events {
		if key := keys[e.PID]; key != "" {
			o.add(key, e)
		}
	}
}

// add keeps an event of a service. The caller holds mu.
func (o *observer) add(key string, e access.Event) {
	if o.used[key] == nil {
		o.used[key] = map[string]bool{}
	}
	paths := o.used[key]
	limit := maxObserved
	switch {
	case config.IsWithin(e.Path, "/etc"):
		limit *= 3
	case e.Written:
		limit *= 2
	}
	wasWritten, isKnown := paths[e.Path]
	isNew := !isKnown && len(paths) < limit && servicefiles.MayBeCompared(e.Path)
	if isNew || isKnown && e.Written && !wasWritten {
		paths[e.Path] = e.Written
		o.unsaved = true
	}
}

// inspect records the files that the services hold open. That finds their programs, and the files that they keep writing to.
func (o *observer) inspect(owned map[string]string) {
	if len(owned) == 0 {
		return
	}
	c, _ := o.opts.View.Config()
	storage := slices.Concat(servicefiles.MountPoints(c), o.machine().OtherMounts)
	isData := func(e access.Event) bool {
		return slices.ContainsFunc(storage, func(dir string) bool { return config.IsWithin(e.Path, dir) })
	}
	pids, _ := process.PIDs() // the next inspection tries again
	inspected := map[string]int{}
	for _, pid := range pids {
		if key := o.serviceOf(pid); key != "" && inspected[key] < maxInspected {
			inspected[key]++
			o.record(slices.DeleteFunc(access.InUse(pid), isData))
		}
	}
}

// forget drops the paths that a service has read on this node once the node no longer owns the group, because the next
// start may read other files. Written files stay on this node, so their paths are remembered until the service is
// deleted.
func (o *observer) forget(owned map[string]string) {
	if !o.opts.View.Status().Quorum { // the owners may not be known yet
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	groups := map[string]string{}
	for _, s := range o.services {
		groups[s.key] = s.group
	}
	for key, paths := range o.used {
		group, exists := groups[key]
		if _, isOwned := owned[group]; isOwned {
			continue
		}
		before := len(paths)
		maps.DeleteFunc(paths, func(_ string, written bool) bool { return !written || !exists })
		o.unsaved = o.unsaved || len(paths) != before
		if len(paths) == 0 {
			delete(o.used, key)
		}
	}
}

// prune makes room for the services that have reached maxObserved, by dropping the paths that no longer exist.
func (o *observer) prune() {
	full := map[string][]string{}
	o.mu.Lock()
	for key, paths := range o.used {
		if len(paths) >= maxObserved {
			full[key] = slices.Collect(maps.Keys(paths))
		}
	}
	o.mu.Unlock()
	for key, names := range full {
		for _, name := range names {
			if _, err := os.Lstat(name); err != nil {
				o.mu.Lock()
				delete(o.used[key], name)
				o.mu.Unlock()
			}
		}
	}
}

// usedBy returns the paths that services have only read, and those that they have written. Both are sorted.
func (o *observer) usedBy(services []servicefiles.Service) (read, written []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range services {
		for name, wasWritten := range o.used[keyOf(s)] {
			if wasWritten {
				written = append(written, name)
			} else {
				read = append(read, name)
			}
		}
	}
	slices.Sort(read)
	slices.Sort(written)
	return read, written
}

// file returns the path of the file that keeps the observations for the next daemon, which does not see the services
// start.
func (o *observer) file() string { return filepath.Join(o.opts.StateDir, "used-files.json") }

// load reads the saved observations. If the file is missing or damaged, fewer files are compared until the services
// restart.
func (o *observer) load() {
	var used map[string]map[string]bool
	text, _ := os.ReadFile(o.file()) // after a read error, Unmarshal fails too
	if json.Unmarshal(text, &used) != nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.Copy(o.used, used)
}

func (o *observer) save() {
	o.mu.Lock()
	text := ""
	if o.unsaved {
		text = peers.JSON(o.used)
		o.unsaved = false
	}
	o.mu.Unlock()
	if text == "" {
		return
	}
	if err := atomicfile.Write(o.file(), []byte(text), 0o600); err != nil {
		o.opts.Log.Warn("cannot save which files the services have opened: after a restart of havend, fewer files are compared", "error", err)
	}
}
