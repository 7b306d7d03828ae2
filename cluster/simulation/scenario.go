package simulation

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Script is a repeatable run: setup commands and timed commands of World.Do.
type Script struct {
	Setup   []string // cluster, group
	Actions []Action
	Length  time.Duration // from the first boot to the end of the faults
}

// Action is a command at a true time. Actions with the same Set belong
// together, such as a fault and its end; Shrink first tries to drop whole sets.
type Action struct {
	At   time.Duration
	Line string
	Knot int
}

// Run plays the script in a new world, to the end or until a rule is broken.
// Commands that make no sense by then (a dead node is killed) are skipped.
func (s *Script) Run(opts Options) *World {
	w := NewWorld(opts)
	s.Play(w)
	return w
}

// Play plays the script in an empty world.
func (s *Script) Play(w *World) {
	for _, line := range s.Setup {
		if err := w.Do(line); err != nil {
			w.violate("script", "%v", err)
			return
		}
	}
	for _, a := range s.Actions {
		if a.At > w.now {
			w.Run(a.At - w.now)
		}
		if w.broken != nil {
			return
		}
		w.perform(a.Line)
	}
	if s.Length > w.now {
		w.Run(s.Length - w.now)
	}
	if w.broken == nil {
		w.perform("settle")
	}
}

// perform executes a command and treats a panic as a violation.
func (w *World) perform(line string) {
	defer w.catch()
	w.tracef("> %s", line)
	_ = w.Do(line)
}

// String writes the script as the scripted tests read it.
func (s *Script) String() string {
	var b strings.Builder
	for _, line := range s.Setup {
		fmt.Fprintln(&b, line)
	}
	at := time.Duration(0)
	for _, a := range s.Actions {
		if a.At > at {
			fmt.Fprintf(&b, "run %s\n", a.At-at)
			at = a.At
		}
		fmt.Fprintln(&b, a.Line)
	}
	if s.Length > at {
		fmt.Fprintf(&b, "run %s\n", s.Length-at)
	}
	fmt.Fprintln(&b, "settle")
	return b.String()
}

// Draw makes a script from a seed. Each stage that takes the seed after faults
// uses its own random stream, so adding one does not change the others' draws.
func Draw(seed uint64) *Script {
	d := &draw{r: newLuck(seed, 3), s: &Script{}}
	d.cluster(seed)
	d.groups()
	d.at = 0
	for _, n := range d.nodes {
		d.do(time.Duration(d.r.Int64N(int64(2*time.Second))), "boot %s", n)
	}
	d.faults()
	d.servers(seed)
	d.directors(seed)
	d.policies(seed)
	d.needs(seed)
	d.lacking(seed)
	d.disks(seed)
	d.narrow(seed)
	d.recordings(seed)
	d.backups(seed)
	d.losses(seed)
	d.statusless(seed) // last: it depends on the mend commands
	slices.SortStableFunc(d.s.Actions, func(a, b Action) int { return int(a.At - b.At) })
	return d.s
}

func newLuck(seed, of uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, of)) }

type draw struct {
	r    *rand.Rand
	s    *Script
	at   time.Duration
	knot int

	nodes   []string // all
	workers []string // those that run groups
	voters  int
	alone   bool // two voters, takeover
	links   int
	names   []string // of groups
	keys    []string // GROUP/RESOURCE
	lines   []string // of groups
	k, dead time.Duration

	fencing  bool // there are fence devices
	devices  []string
	dog      bool // there are watchdogs
	required bool // and they are required
	bites    bool // they are fence devices
	stop     bool // no_quorum = "stop"
	pings    bool // there are ping hosts

	replaced bool
	grown    bool // a node has been added or removed
}

func (d *draw) do(at time.Duration, format string, args ...any) {
	d.s.Actions = append(d.s.Actions, Action{At: at.Round(time.Millisecond), Line: fmt.Sprintf(format, args...), Knot: d.knot})
}

func (d *draw) chance(p float64) bool { return d.r.Float64() < p }

func pick[T any](d *draw, from ...T) T { return from[d.r.IntN(len(from))] }

func (d *draw) cluster(seed uint64) {
	two, extra := "takeover", ""
	many := func(n int) {
		for i := range n {
			d.workers = append(d.workers, fmt.Sprintf("n%d", i+1))
		}
		d.voters = n
	}
	switch x := d.r.Float64(); {
	case x < 0.20:
		many(2)
		d.alone = true
	case x < 0.25:
		many(2)
		two, d.replaced = "stop", true // without both disks no decision is possible
		d.fencing = d.chance(0.3)
	case x < 0.45:
		many(2)
		two, d.fencing = "fence", true
	case x < 0.47:
		many(2)
		two, d.fencing, extra = "fence", true, " learner=n3"
		d.nodes = []string{"n3"}
	case x < 0.65:
		many(2)
		d.voters, extra = 3, " witness=w1"
		d.nodes = []string{"w1"}
	case x < 0.80:
		many(3)
	case x < 0.90:
		many(4 + d.r.IntN(4))
	case x < 0.97:
		many(3)
		extra = " learner=n4"
		d.nodes = []string{"n4"}
	default:
		many(2)
		d.alone, extra = true, " learner=n3"
		d.nodes = []string{"n3"}
	}
	if d.voters > 2 {
		d.fencing, d.dog = d.chance(0.5), d.chance(0.4)
	} else if two == "fence" {
		d.dog = d.chance(0.2)
	}
	line := fmt.Sprintf("cluster seed=%d nodes=%s%s two_node=%s", seed, strings.Join(d.workers, ","), extra, two)
	d.nodes = append(slices.Clone(d.workers), d.nodes...)
	if strings.Contains(extra, "learner") {
		d.workers = d.nodes
	}
	switch x := d.r.Float64(); {
	case x < 0.58:
		d.k, d.dead = 500*time.Millisecond, 2*time.Second
		line += " profile=normal"
	case x < 0.78:
		d.k, d.dead = 50*time.Millisecond, 200*time.Millisecond
		line += " profile=fast"
	case x < 0.86:
		d.k, d.dead = 2*time.Second, 30*time.Second
		line += " profile=classic"
	default:
		d.k = time.Duration(100+d.r.IntN(900)) * time.Millisecond
		d.dead = d.k * time.Duration(3+d.r.IntN(8))
		if d.k < 250*time.Millisecond { // heartbeats far more often than deadtime needs
			d.dead *= 4
		}
		line += fmt.Sprintf(" keepalive=%s deadtime=%s", d.k, d.dead)
	}
	d.links = 1
	if d.chance(0.3) {
		d.links = 2
	}
	line += fmt.Sprintf(" links=%d", d.links)
	if d.chance(0.25) && (d.alone || two == "fence") {
		line += " boot_alone=" + two
	}
	if d.chance(0.3) {
		line += fmt.Sprintf(" failback_delay=%ds", 1+d.r.IntN(20))
	}
	d.stop = d.chance(0.5)
	if d.dog {
		d.required = d.chance(0.7)
		line += " watchdog=" + map[bool]string{true: "required", false: "automatic"}[d.required]
		if d.chance(0.6) {
			line += fmt.Sprintf(",%ds", 2+d.r.IntN(30))
		}
		// The nodes' own watchdogs are the fence devices: this needs
		// no_quorum=stop.
		d.bites = d.required && d.voters > 2 && d.chance(0.3)
		d.fencing = d.fencing || d.bites
		d.stop = d.stop || d.bites
	}
	switch {
	case d.stop:
		line += " no_quorum=stop"
	case d.fencing && d.chance(0.8):
		line += " no_quorum=freeze"
	case d.chance(0.7):
		line += " no_quorum=ignore"
	default:
		line += " no_quorum=freeze"
	}
	if d.chance(0.15) {
		d.pings = true
		line += " ping=10.0.0.254"
	}
	if d.chance(0.4) {
		line += fmt.Sprintf(" snapshots=%d", 2+d.r.IntN(40))
	}
	d.s.Setup = append(d.s.Setup, line)
	if d.fencing {
		d.fences()
	}
	if d.dog {
		for _, n := range d.nodes {
			switch d.r.IntN(12) {
			case 0:
				d.s.Setup = append(d.s.Setup, fmt.Sprintf("watchdog %s none", n))
			case 1:
				d.s.Setup = append(d.s.Setup, fmt.Sprintf("watchdog %s dozes", n))
			case 2, 3:
				d.s.Setup = append(d.s.Setup, fmt.Sprintf("watchdog %s round=%ds", n, 2+d.r.IntN(20)))
			}
		}
	}
}

// fences draws fence devices for every node that runs groups.
func (d *draw) fences() {
	add := func(name, targets string, level int, more string) {
		line := fmt.Sprintf("fence %s targets=%s level=%d", name, targets, level)
		if !strings.Contains(more, "agent=") {
			d.devices = append(d.devices, name)
			line += fmt.Sprintf(" latency=%s timeout=%ds", time.Duration(200+d.r.IntN(2800))*time.Millisecond, 7+d.r.IntN(20))
			if d.chance(0.3) {
				line += " retries=1"
			}
			if d.chance(0.15) {
				line += " action=off"
			}
		}
		d.s.Setup = append(d.s.Setup, line+more)
	}
	all := strings.Join(d.workers, ",")
	if d.bites {
		if d.chance(0.5) {
			add("dog", all, 1, " agent=watchdog")
			return
		}
		add("dog", all, 2, " agent=watchdog")
	}
	if d.chance(0.6) {
		for _, n := range d.workers {
			more := ""
			if d.chance(0.4) {
				more = " power=" + n
			}
			add("ipmi-"+n, n, 1, more)
		}
	} else {
		add("pdu", all, 1, "")
	}
	switch d.r.IntN(8) {
	case 0:
		add("hand", all, 3, " agent=manual")
	case 1:
		add("pdu2", all, 3, "")
	case 2:
		add("feed2", all, 1, "") // two supplies: both have to go
	}
}

func (d *draw) groups() {
	for i := range 1 + d.r.IntN(3) {
		name := pick(d, "web", "nfs", "db", "mail") + fmt.Sprint(i+1)
		d.names = append(d.names, name)
		line := d.group(name, i)
		d.lines = append(d.lines, line)
		d.s.Setup = append(d.s.Setup, line)
	}
}

func (d *draw) group(name string, i int) string {
	var members []string
	address := fmt.Sprintf("10.0.9.%d", i+1)
	storage := false
	switch d.r.IntN(7) {
	case 0, 1:
		members = []string{address}
		if d.chance(0.3) {
			members = append(members, fmt.Sprintf("10.1.9.%d", i+1))
		}
	case 2:
		members = []string{address, "apache"}
	case 3:
		members = []string{"mysqld", address, "proftpd"}
	case 4:
		members = []string{"exim", "spamd"}
	case 5:
		members, storage = []string{"Filesystem::/dev/drbd0::/export", address, "nfs-server"}, true
	default:
		members, storage = []string{address, "drbddisk::r0", "Filesystem::/dev/drbd0::/srv"}, true
	}
	for _, m := range members {
		m, _, _ = strings.Cut(m, "::")
		d.keys = append(d.keys, name+"/"+m)
	}
	preferred := pick(d, d.workers...)
	if d.chance(0.2) {
		if second := pick(d, d.workers...); second != preferred {
			preferred += "," + second
		}
	}
	line := fmt.Sprintf("group %s %q", name, preferred+" "+strings.Join(members, " "))
	// Draw only values that the configuration check accepts.
	requires := []string{"nothing"}
	if d.fencing {
		requires = append(requires, "fencing", "fencing")
	}
	if !d.alone && d.stop && (!storage || d.required && d.voters > 2) {
		requires = append(requires, "quorum", "quorum")
	}
	if storage && len(requires) > 1 && d.chance(0.9) {
		requires = requires[1:] // else split_brain is accepted
	}
	line += " requires=" + pick(d, requires...)
	if d.chance(0.3) {
		line += " auto_failback"
	}
	if d.chance(0.4) {
		line += fmt.Sprintf(" limit=%d", 1+d.r.IntN(3))
	}
	if d.chance(0.15) {
		line += " on_failure=" + pick(d, "move", "stop", "block")
	} else if d.fencing && d.chance(0.15) {
		line += " on_failure=fence"
	}
	if d.chance(0.3) {
		line += fmt.Sprintf(" failure_timeout=%ds", 30+d.r.IntN(300))
	}
	return line
}

// lasts draws how long a fault lasts, with the lengths that matter made likely.
func (d *draw) lasts() time.Duration {
	g := d.dead + 3*d.k + 100*time.Millisecond
	base := pick(d, d.dead/3, d.dead-d.k, d.dead, d.dead+d.k, g, g+d.dead, 3*g, 10*d.dead)
	return time.Duration(float64(base) * (0.8 + 0.5*d.r.Float64()))
}

// faults draws the faults. Each seed uses only some kinds, so that they do not
// mask each other.
func (d *draw) faults() {
	kinds := []struct {
		weight int
		likely float64
		do     func(node string)
	}{
		{4, 0.5, d.power},
		{1, 0.3, d.blackout},
		{4, 0.5, d.daemon},
		{4, 0.4, func(n string) { d.do(d.at, "pause %s %s", n, d.lasts()) }},
		{1, 0.2, func(n string) { d.do(d.at, "%s %s %s", pick(d, "suspend", "halt"), n, d.lasts()) }},
		{5, 0.5, d.cut},
		{3, 0.3, d.oneway},
		{2, 0.3, d.partial},
		{2, 0.3, d.lossy},
		{1, 0.2, d.slow},
		{1, 0.2, func(n string) {
			d.do(d.at, "slowdisk %s %s", n, time.Duration(d.r.Int64N(int64(d.dead))))
			d.do(d.at+d.lasts(), "slowdisk %s 0s", n)
		}},
		{4, 0.4, d.agent},
		{5, 0.5, d.order},
		{1, 0.3, func(n string) {
			d.do(d.at, "leave %s", n)
			d.do(d.at+20*time.Second+d.lasts(), "restart %s", n)
		}},
		{1, 0.2, d.reload},
		{1, 0.2, d.apply},
		{1, 0.1, d.resize},
		{2, 0.3, d.maintain},
		{2, 0.4, d.device},
		{1, 0.3, d.shoot},
		{1, 0.5, d.ping},
		{1, 0.15, d.replace},
		{1, 0.2, func(n string) {
			d.do(d.at, "slew %s %d", n, d.r.IntN(160000)-80000)
			d.do(d.at+2*d.lasts(), "slew %s 0", n)
		}},
	}
	var on []int
	for i, k := range kinds {
		if d.chance(k.likely) {
			for range k.weight {
				on = append(on, i)
			}
		}
	}
	d.at = 5*time.Second + 6*d.dead
	gap := pick(d, 2*d.dead, 8*d.dead, 40*d.dead)
	for range 2 + d.r.IntN(24) {
		if len(on) == 0 {
			break
		}
		d.knot++
		kinds[pick(d, on...)].do(pick(d, d.nodes...))
		d.at += time.Duration(d.r.ExpFloat64() * float64(gap))
	}
	if d.fencing {
		// An operator switches nodes back on now and then.
		d.knot++
		for at := d.at / 4; at < d.at; at += d.at/4 + time.Second {
			d.do(at, "operator tend")
		}
	}
	d.s.Length = d.at + 2*d.dead
	if away := pick(d, d.nodes...); d.chance(0.25) && !d.grown && !strings.Contains(d.s.Setup[0], "two_node=stop") {
		d.knot++
		d.do(d.s.Length, "endure %s", away)
	}
}

// servers has operators drain and enable real servers.
func (d *draw) servers(seed uint64) {
	d.r = newLuck(seed, 5)
	if d.chance(0.7) {
		return
	}
	d.s.Setup = append(d.s.Setup, `director www "10.0.9.1:80 10.0.8.1 10.0.8.2:80"`, `director tls "10.0.9.1:443 10.0.8.1 10.0.8.3"`)
	for range 1 + d.r.IntN(8) {
		d.knot++
		where := pick(d, "10.0.8.1", "10.0.8.1:80", "10.0.8.1:80 www", "10.0.8.1 tls", "10.0.8.2", "10.0.8.3:443 tls")
		d.do(time.Duration(d.r.Int64N(int64(d.s.Length))), "order %s %s %s", pick(d, d.nodes...), pick(d, "drain", "disable", "enable"), where)
	}
}

// directors adds a director to some address-only groups, for their own address
// or a foreign one, and sometimes swaps the two later.
func (d *draw) directors(seed uint64) {
	d.r = newLuck(seed, 6)
	var more []string
	for i, line := range d.s.Setup {
		name, members, ok := strings.Cut(strings.TrimPrefix(line, "group "), " \"")
		members, rest, _ := strings.Cut(members, "\"")
		words := strings.Fields(members)
		if !ok || !strings.HasPrefix(line, "group ") || len(words) < 2 || d.chance(0.5) ||
			slices.ContainsFunc(words[1:], func(w string) bool { _, err := netip.ParseAddr(w); return err != nil }) {
			continue
		}
		of := []string{words[1], fmt.Sprintf("10.0.7.%d", len(more)+1)}
		if d.chance(0.3) {
			slices.Reverse(of)
		}
		d.knot++
		d.s.Setup[i] = fmt.Sprintf("group %s \"%s ipvs::%s\"%s", name, members, name, rest)
		more = append(more, fmt.Sprintf(`director %s "%s:8080 10.0.8.9"`, name, of[0]))
		if d.chance(0.3) {
			at := time.Duration(d.r.Int64N(int64(d.s.Length)))
			d.do(at, `director %s "%s:8080 10.0.8.9"`, name, of[1])
			d.do(at, "apply %s", pick(d, d.nodes...))
		}
	}
	d.s.Setup = append(d.s.Setup, more...)
}

// statusless gives some scripts an unusable status for the whole run. They
// never die, because that could not be detected.
func (d *draw) statusless(seed uint64) {
	d.r = newLuck(seed, 7)
	if d.chance(0.6) {
		return
	}
	for _, key := range d.keys {
		_, name, _ := strings.Cut(key, "/")
		if _, err := netip.ParseAddr(name); err == nil || name == "Filesystem" || name == "drbddisk" || d.chance(0.4) {
			continue
		}
		d.knot++
		about := func(a Action, verb string) bool {
			return strings.HasPrefix(a.Line, verb+" ") && slices.Contains(strings.Fields(a.Line), key)
		}
		d.s.Actions = slices.DeleteFunc(d.s.Actions, func(a Action) bool {
			return about(a, "die") || about(a, "fail") && strings.Contains(a.Line, " dies=")
		})
		for _, n := range d.workers {
			d.do(0, "fail %s %s no-status", n, key)
		}
		for _, a := range d.s.Actions {
			if about(a, "mend") {
				d.do(a.At, "fail %s %s no-status", strings.Fields(a.Line)[1], key)
			}
		}
	}
}

// lacking takes programs and interfaces away from nodes, often from all at
// once.
func (d *draw) lacking(seed uint64) {
	d.r = newLuck(seed, 10)
	if d.chance(0.6) {
		return
	}
	for range 1 + d.r.IntN(5) {
		d.knot++
		begin := time.Duration(d.r.Int64N(int64(d.s.Length)))
		if d.chance(0.3) {
			begin = 0 // it was never there
		}
		end := begin + pick(d, time.Second, 3*time.Second, d.lasts(), time.Duration(d.r.IntN(300))*time.Second)
		on := []string{pick(d, d.workers...)}
		if d.chance(0.4) {
			on = d.workers
		}
		key := pick(d, d.keys...)
		for _, n := range on {
			d.do(begin, "fail %s %s unable", n, key)
			if d.chance(0.5) {
				d.do(begin+time.Millisecond, "die %s %s", n, key)
			}
			d.do(end, "mend %s %s", n, key)
		}
	}
}

// disks fills the disks of one node, of a majority or of all, for a while.
func (d *draw) disks(seed uint64) {
	d.r = newLuck(seed, 11)
	if d.chance(0.6) {
		return
	}
	for range 1 + d.r.IntN(4) {
		d.knot++
		on := slices.Clone(d.nodes)
		d.r.Shuffle(len(on), func(i, j int) { on[i], on[j] = on[j], on[i] })
		on = on[:pick(d, 1, len(on)/2+1, len(on))]
		begin := time.Duration(d.r.Int64N(int64(d.s.Length)))
		for _, n := range on {
			d.do(begin, "full %s", n)
			d.do(begin+pick(d, time.Second, d.lasts(), time.Duration(d.r.IntN(300))*time.Second), "room %s", n)
		}
	}
}

// narrow drops long messages for a while, as with an MTU mismatch.
func (d *draw) narrow(seed uint64) {
	d.r = newLuck(seed, 21)
	if d.chance(0.75) {
		return
	}
	for range 1 + d.r.IntN(3) {
		d.knot++
		begin := time.Duration(d.r.Int64N(int64(d.s.Length)))
		if d.chance(0.3) {
			begin = 0 // from the start
		}
		d.do(begin, "narrow %d", 200+d.r.IntN(1300))
		d.do(begin+pick(d, d.lasts(), time.Duration(d.r.IntN(300))*time.Second), "narrow 0")
	}
}

// recordings replays packets throughout the run.
func (d *draw) recordings(seed uint64) {
	d.r = newLuck(seed, 26)
	if d.chance(0.7) {
		return
	}
	d.knot++
	d.do(0, "record %.2f", d.r.Float64())
}

// backups restores stores to an earlier state.
func (d *draw) backups(seed uint64) {
	d.r = newLuck(seed, 12)
	if d.chance(0.6) {
		return
	}
	for range 1 + d.r.IntN(3) {
		d.knot++
		n := pick(d, d.nodes...)
		from := time.Duration(d.r.Int64N(int64(d.s.Length)))
		at := from + time.Duration(d.r.Int64N(int64(d.s.Length-from)))
		d.do(from, "backup %s", n)
		d.do(at, "crash %s", n)
		d.do(at+time.Millisecond, "restore %s known", n)
		d.do(at+pick(d, 10*time.Millisecond, time.Second, d.lasts()), "boot %s", n)
	}
}

// policies changes [quorum], [watchdog] and [fencing] while the cluster runs,
// often together with the groups' requires. Invalid files are not applied.
func (d *draw) policies(seed uint64) {
	d.r = newLuck(seed, 8)
	if d.chance(0.6) && !d.dog {
		return
	}
	all := strings.Join(d.workers, ",")
	for range 1 + d.r.IntN(3) {
		d.knot++
		at := 5*time.Second + time.Duration(d.r.Int64N(int64(d.s.Length-5*time.Second)))
		dog := pick(d, "off", "off", "required", "required", "automatic")
		if dog != "off" && d.chance(0.6) {
			dog += fmt.Sprintf(",%ds", 2+d.r.IntN(30))
		}
		quorum := pick(d, "stop", "stop", "freeze", "ignore")
		requires := pick(d, "", "", "nothing", "quorum", "fencing")
		switch d.r.IntN(7) {
		case 0, 6: // the watchdogs become fence devices, the only ones or beside others
			d.do(at, "fence dog%d targets=%s agent=watchdog level=%d", d.knot, all, 4+d.r.IntN(5))
			dog, quorum = "required", "stop"
		case 1:
			d.do(at, "fence late%d targets=%s level=%d latency=1s", d.knot, all, 1+d.r.IntN(3))
		case 2:
			if len(d.devices) > 0 {
				d.do(at, "unfence %s", pick(d, d.devices...))
			}
		case 3:
			d.do(at, "unfence dog")
		case 4:
			d.do(at, "alter two_node=%s", pick(d, "takeover", "stop", "fence"))
		}
		if dog == "off" || d.chance(0.7) {
			d.do(at, "alter watchdog=%s", dog)
		}
		if d.chance(0.7) {
			d.do(at, "alter no_quorum=%s", quorum)
		}
		for _, line := range d.s.Setup {
			if before, after, ok := strings.Cut(line, " requires="); ok && requires != "" && strings.HasPrefix(line, "group ") && d.chance(0.8) {
				_, after, _ = strings.Cut(after, " ")
				d.do(at, "%s requires=%s %s", before, requires, after)
			}
		}
		d.do(at+time.Millisecond, "apply %s", pick(d, d.nodes...))
		if d.chance(0.7) {
			d.unheard(at)
		}
	}
}

// unheard cuts a node off around the time of a change, so that it misses the
// change or has only just received it. Often its stops and its fencing fail
// too.
func (d *draw) unheard(change time.Duration) {
	n := pick(d, d.workers...)
	if line := pick(d, d.s.Setup...); strings.HasPrefix(line, "group ") { // more often one that runs something
		_, line, _ = strings.Cut(line, "\"")
		n = line[:strings.IndexAny(line, ", ")]
	}
	begin := max(change+time.Duration((d.r.Float64()-0.5)*float64(10*d.dead+10*time.Second)), 5*time.Second)
	end := max(begin, change) + d.lasts() + time.Duration(d.r.IntN(180))*time.Second
	if d.chance(0.6) {
		for _, key := range d.keys {
			d.do(begin, "fail %s %s %s", n, key, pick(d, "hang-stop", "stop"))
			d.do(end, "mend %s %s", n, key)
		}
	}
	if d.chance(0.5) {
		for _, device := range d.devices {
			d.do(begin, "device %s fails", device)
			d.do(end, "device %s ok", device)
		}
	}
	d.do(begin, "cut %s", n)
	d.do(end, "heal %s", n)
}

func (d *draw) power(n string) {
	d.do(d.at, "crash %s", n)
	back := d.at + d.lasts() + 2*time.Second
	if d.chance(0.3) {
		confirmed := d.at + time.Duration(d.r.Int64N(int64(back-d.at)))
		d.do(confirmed, "operator confirm %s %s", n, pick(d, d.nodes...))
		if d.chance(0.5) {
			back += 4 * d.dead
		}
	}
	d.do(back, "boot %s", n)
}

// blackout takes the power from all, and gives it back one by one.
func (d *draw) blackout(string) {
	for _, n := range d.nodes {
		d.do(d.at+time.Duration(d.r.IntN(50))*time.Millisecond, "crash %s", n)
		d.do(d.at+3*time.Second+time.Duration(d.r.Int64N(int64(2*d.dead))), "boot %s", n)
	}
}

func (d *draw) daemon(n string) {
	d.do(d.at, "kill %s", n)
	back := pick(d, 100*time.Millisecond, time.Second, d.lasts())
	d.do(d.at+back, "restart %s", n)
}

func (d *draw) link() string {
	if d.links > 1 && d.chance(0.5) {
		return fmt.Sprintf("link=%d ", 1+d.r.IntN(d.links))
	}
	return ""
}

// cut takes one node off, or splits the cluster in two.
func (d *draw) cut(n string) {
	link, end := d.link(), d.at+d.lasts()
	if len(d.nodes) > 3 && d.chance(0.5) {
		var a, b []string
		for _, n := range d.nodes {
			if d.chance(0.5) {
				a = append(a, n)
			} else {
				b = append(b, n)
			}
		}
		for _, x := range a {
			for _, y := range b {
				d.do(d.at, "cut %s%s %s", link, x, y)
				d.do(end, "heal %s%s %s", link, x, y)
			}
		}
		return
	}
	d.do(d.at, "cut %s%s", link, n)
	d.do(end, "heal %s%s", link, n)
}

func (d *draw) oneway(n string) {
	what := n + ">all"
	if d.chance(0.5) {
		what = ""
		for _, other := range d.nodes {
			if other != n {
				what += " " + other + ">" + n
			}
		}
	}
	link, end := d.link(), d.at+d.lasts()
	d.do(d.at, "cut %s%s", link, strings.TrimSpace(what))
	d.do(end, "heal %s%s", link, strings.TrimSpace(what))
}

// partial cuts one pair, which others may relay.
func (d *draw) partial(n string) {
	other := pick(d, d.nodes...)
	if other == n {
		return
	}
	if d.chance(0.5) {
		d.do(d.at, "norelay")
	}
	end := d.at + d.lasts()
	d.do(d.at, "cut %s %s", n, other)
	d.do(end, "heal %s %s", n, other)
	d.do(end, "relay")
}

func (d *draw) lossy(string) {
	d.do(d.at, "loss %.2f", d.r.Float64()*0.5)
	d.do(d.at, "double %.2f", d.r.Float64()*0.3)
	end := d.at + d.lasts()
	d.do(end, "loss 0")
	d.do(end, "double 0")
}

func (d *draw) slow(string) {
	d.do(d.at, "delay %s %s", time.Duration(d.r.Int64N(int64(d.dead))), time.Duration(1+d.r.Int64N(int64(d.dead))))
	d.do(d.at+d.lasts(), "delay 0s")
}

func (d *draw) agent(n string) {
	key := pick(d, d.keys...)
	end := d.at + time.Duration(d.r.IntN(90))*time.Second
	if d.chance(0.3) {
		silent := pick(d, "", " silently")
		for _, n := range d.workers {
			d.do(d.at, "die %s %s%s", n, key, silent)
		}
		return
	}
	how := pick(d, "start", "start", "stop", "monitor", "hang-start", "hang-stop", "hang-monitor", "hang-start immortal", "hang-stop immortal",
		fmt.Sprintf("dies=%ds", 1+d.r.IntN(20)))
	if d.chance(0.2) {
		for _, n := range d.workers {
			d.do(d.at, "fail %s %s %s", n, key, how)
			d.do(end, "mend %s %s", n, key)
		}
		return
	}
	d.do(d.at, "fail %s %s %s", n, key, how)
	if d.chance(0.5) {
		for _, n := range d.workers {
			d.do(d.at+time.Millisecond, "die %s %s", n, key)
		}
	}
	d.do(end, "mend %s %s", n, key)
}

func (d *draw) order(at string) {
	g := pick(d, d.names...)
	n := pick(d, d.workers...)
	where := ""
	if d.chance(0.8) {
		where = " " + n
	}
	switch d.r.IntN(10) {
	case 0, 1:
		d.do(d.at, "order %s stop %s", at, g)
		if d.chance(0.8) {
			d.do(d.at+d.lasts(), "order %s start %s", pick(d, d.nodes...), g)
		}
	case 2:
		d.do(d.at, "order %s start %s", at, g)
	case 3:
		d.do(d.at, "order %s move %s%s", at, g, where)
	case 4:
		d.do(d.at, "order %s move %s%s for %v", at, g, where, time.Second+d.at%time.Minute)
	case 5:
		d.do(d.at, "order %s ban %s%s", at, g, where)
		d.do(d.at+d.lasts(), "order %s clear %s", pick(d, d.nodes...), g)
	case 6:
		d.do(d.at, "order %s clear %s", at, g)
	case 7:
		d.do(d.at, "order %s standby %s", at, n)
		if d.chance(0.8) {
			d.do(d.at+d.lasts(), "order %s online %s", pick(d, d.nodes...), n)
		}
	case 8:
		d.do(d.at, "order %s restart %s", at, g)
	default:
		d.do(d.at, "order %s cleanup %s", at, g)
	}
}

// reload changes a group, adds one or removes one, and reloads one node.
func (d *draw) reload(n string) {
	switch i := d.r.IntN(len(d.names)); d.r.IntN(3) {
	case 0:
		name := fmt.Sprintf("new%d", d.knot)
		d.do(d.at, "%s", d.group(name, 50+d.knot))
		d.names = append(d.names, name)
		d.lines = append(d.lines, "")
	case 1:
		if strings.Contains(d.lines[i], "exim spamd") {
			d.do(d.at, "%s", strings.Replace(d.lines[i], "exim spamd", "exim clamd spamd", 1))
			break
		}
		fallthrough
	default:
		d.do(d.at, "ungroup %s", d.names[i])
	}
	d.do(d.at, "file")
	d.do(d.at+time.Millisecond, "reload %s", n)
}

// apply offers a changed configuration to the whole cluster.
func (d *draw) apply(n string) {
	switch i := d.r.IntN(len(d.names)); d.r.IntN(4) {
	case 0:
		name := fmt.Sprintf("new%d", d.knot)
		d.do(d.at, "%s", d.group(name, 50+d.knot))
		d.names = append(d.names, name)
		d.lines = append(d.lines, "")
	case 1, 2:
		line := d.group(d.names[i], i)
		d.do(d.at, "%s", line)
		d.lines[i] = line
	default:
		d.do(d.at, "ungroup %s", d.names[i])
	}
	if d.chance(0.2) {
		d.do(d.at, "apply %s dry", n)
	}
	d.do(d.at+time.Millisecond, "apply %s", n)
}

// resize adds or removes a node, once a run.
func (d *draw) resize(n string) {
	if d.grown || d.voters < 3 {
		return
	}
	d.grown = true
	if d.chance(0.5) {
		name := "n9"
		d.do(d.at, "addnode %s%s", name, pick(d, "", "", " learner", " witness"))
		if d.fencing {
			d.do(d.at, "fence ipmi-%s targets=%s", name, name)
		}
		d.do(d.at+time.Millisecond, "apply %s", n)
		d.do(d.at+time.Duration(d.r.Int64N(int64(4*d.dead))), "boot %s", name)
		return
	}
	gone := pick(d, d.nodes...)
	d.do(d.at, "removenode %s", gone)
	d.do(d.at+time.Millisecond, "apply %s", pick(d, d.nodes...))
}

// maintain puts something into maintenance and takes it out again.
func (d *draw) maintain(at string) {
	what, begin, end := pick(d, "", pick(d, d.names...), pick(d, d.workers...)), "maintenance", "ready"
	if d.chance(0.2) {
		what, begin, end = pick(d, d.names...), "unmanage", "manage"
	}
	d.do(d.at, "order %s %s %s", at, begin, what)
	d.do(d.at+2*d.lasts()+10*time.Second, "order %s %s %s", pick(d, d.nodes...), end, what)
}

// device makes a fence device misbehave for a while, towards all or one.
func (d *draw) device(n string) {
	if len(d.devices) == 0 {
		return
	}
	name := pick(d, d.devices...)
	how := pick(d, "fails", "times-out", "times-out", "dead", fmt.Sprintf("late=%s", time.Duration(1+d.r.IntN(30))*time.Second))
	if d.chance(0.3) {
		how += " " + n
	}
	d.do(d.at, "device %s %s", name, how)
	d.do(d.at+2*d.lasts()+5*time.Second, "device %s ok", name)
}

func (d *draw) shoot(at string) {
	if d.fencing {
		d.do(d.at, "order %s fence %s", at, pick(d, d.workers...))
	}
}

func (d *draw) ping(string) {
	if d.pings {
		n := pick(d, "all", pick(d, d.nodes...))
		d.do(d.at, "ping %s down", n)
		d.do(d.at+d.lasts()+dampening, "ping %s up", n)
	}
}

// replace gives a node an empty disk and boots it, at most once per run.
func (d *draw) replace(n string) {
	if d.replaced {
		return
	}
	d.replaced = true
	d.do(d.at, "crash %s", n)
	d.do(d.at+time.Millisecond, "replace %s", n)
	d.do(d.at+d.lasts(), "boot %s", n)
}
