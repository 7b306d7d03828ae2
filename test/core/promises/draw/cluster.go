package draw

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// setup is a kind of cluster. Its witness is called n9, because package remedy knows only such names.
type setup struct {
	workers  []string
	witness  bool
	requires string // of its protected groups
}

var (
	two   = []string{"n1", "n2"}
	three = []string{"n1", "n2", "n3"}

	witness           = setup{two, true, "quorum"}
	witnessAndFencing = setup{two, true, "fencing"}
	trio              = setup{three, false, "quorum"}
	trioAndFencing    = setup{three, false, "fencing"}
	fencingPair       = setup{two, false, "fencing"}
	plainPair         = setup{two, false, "nothing"}
	plainWitness      = setup{two, true, "nothing"}
	plainTrio         = setup{three, false, "nothing"}
)

func (s setup) nodes() []string {
	if s.witness {
		return append(slices.Clone(s.workers), "n9")
	}
	return s.workers
}

// group is a group of the administrator's file.
type group struct {
	name      string
	resources []string
	options   string
	volume    string // the name of its DRBD volume, if it has one
	database  bool
	preferred string // the node that it prefers; empty for n1
}

func (g group) isReplicated() bool { return g.volume != "" || g.database }

func (g group) hasData() bool { return slices.ContainsFunc(g.resources, isData) }

func isData(resource string) bool { return strings.Contains(resource, "::") }

func isService(resource string) bool { return strings.HasPrefix(resource, "app") }

// service returns the group's first service, or "".
func (g group) service() string {
	if i := slices.IndexFunc(g.resources, isService); i >= 0 {
		return g.resources[i]
	}
	return ""
}

// command returns the simulator's command that defines the group.
func (g group) command() string {
	return fmt.Sprintf(`group %s "%s %s" start=20s stop=10s%s`, g.name, cmp.Or(g.preferred, "n1"), strings.Join(g.resources, " "), g.options)
}

// drawCluster draws the setup and the first boot. All groups get the given options.
func (d *generator) drawCluster(options string) {
	line := fmt.Sprintf("cluster seed=%d nodes=%s%s", d.seed, strings.Join(d.workers, ","), pick(d, "", " snapshots=10"))
	if d.witness {
		line += " witness=n9"
	}
	if d.requires == "quorum" {
		line += " watchdog=required,5s"
	}
	d.then("%s", line)
	if d.virtual {
		d.then("%s", d.virtualMachines())
	}
	if d.requires == "fencing" {
		d.then("fence pdu targets=%s latency=%s monitor=10s", strings.Join(d.workers, ","), pick(d, "300ms", "1s", "3s"))
	}
	for range pick(d, 1, 1, 2) {
		g := d.withInstances(d.drawGroup())
		g.options += options
		d.groups = append(d.groups, g)
		d.then("%s", g.command())
	}
	d.bootCluster("")
}

// bootCluster ends the setup with the promises that it gives, and draws the first boot. meanwhile has the commands that
// follow the boot at once, each with "; " after it.
func (d *generator) bootCluster(meanwhile string) {
	if d.requires == "nothing" {
		d.then("promises 3 4 5 6")
	} else {
		d.then("promises 1 2 3 4 5 6")
	}
	d.then("boot all; %swait 20s", meanwhile)
	d.beginRehearsals()
	d.flush()
	d.now = d.upTo(10 * time.Second) // of a monitor interval
}

func (d *generator) drawGroup() group {
	if d.virtual {
		return d.sharedDiskGroup()
	}
	g := d.plainGroup()
	number := d.named
	kinds := []string{"service", "shared", "shared", "drbd", "drbd"}
	if d.requires != "nothing" {
		kinds = append(kinds, "database", "database") // Haven refuses a database in a plain pair
	}
	if d.unreplicated {
		kinds = kinds[:3]
	}
	switch pick(d, kinds...) {
	case "service":
		g.resources = g.resources[d.random.IntN(2):]
	case "shared":
		g.resources = slices.Insert(g.resources, 0, sharedDisk(number))
	case "drbd":
		g.volume = fmt.Sprintf("r%d", number)
		g.options += " nodes=n1,n2"
		handlers := pick(d, " handlers", "") // Haven supplies what the file lacks
		if d.requires == "nothing" {
			handlers = "" // haven doctor reports them in a plain pair, where nothing could end a freeze of the writes
		}
		d.then("volume %s n1 n2%s timeout=%s resync=%s%s", g.volume, handlers,
			pick(d, "500ms", "2s", "6s"), pick(d, "300ms", "3s", "20s"), pick(d, "", " dedicated"))
		storage := []string{"drbddisk::" + g.volume, fmt.Sprintf("Filesystem::/dev/drbd%d::/srv/%[1]d", number)}
		g.resources = append(storage, g.resources[pick(d, 0, 0, 1):]...) // without a service, the group fences itself
	case "database":
		g.database = true
		g.options += pick(d, "", "", " replication=strict") + pick(d, "", "", " volatile")
		g.resources = slices.Insert(g.resources, 0, fmt.Sprintf("primary::db%d", number))
	}
	return g
}

// plainGroup returns a new group of a service and an address.
func (d *generator) plainGroup() group {
	return group{name: d.newName("g"), resources: []string{d.newName("app"), d.newName("10.0.1.")}, options: " requires=" + d.requires}
}

func (d *generator) newName(prefix string) string {
	d.named++
	return fmt.Sprint(prefix, d.named)
}
