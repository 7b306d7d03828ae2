package simulation

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster"
	"haven/config"
)

// Do executes one command of a script. It returns an error if the command is
// invalid or impossible in the current state. Durations are true time, in Go's
// syntax. NODE may be "all" where several make sense.
//
//	cluster [seed=N] nodes=n1,n2 [witness=w1] [learner=n4] [profile=normal|fast|classic]
//	        [keepalive=D deadtime=D warntime=D initdead=D] [links=N] [two_node=takeover|fence|stop]
//	        [boot_alone=wait|takeover|fence] [no_quorum=stop|freeze|ignore] [fence_delay=D]
//	        [watchdog=required|automatic[,TIMEOUT]] [ping=ADDRESS] [failback_delay=D]
//	        [snapshots=N applied entries]
//	fence DEVICE targets=n1,n2 [agent=manual|watchdog|…] [level=N] [action=reboot|off] [timeout=D] [retries=N]
//	        [monitor=D] [latency=D of a call] [power=NODE whose supply it shares]
//	group NAME "PREFERRED RESOURCE…" [requires=nothing|quorum|fencing] [auto_failback] [nodes=…] [limit=N]
//	        [on_failure=…] [failure_timeout=D] [start=D stop=D monitor=D] [copies: each node has its own of the storage]
//	director NAME "VIRTUAL SERVER…"         ADDRESS:PORT each, servers also without the port; no servers: it is removed
//	        [needs=CHECK[:WEIGHT],…]
//	check NAME [interval=D timeout=D]       of a service that runs on all nodes, see needs
//	ungroup NAME   addnode NODE [witness|learner]   removenode NODE   unfence DEVICE
//	alter [two_node=…] [no_quorum=…] [fence_delay=D] [watchdog=off|required|automatic[,TIMEOUT]]
//	                                these change the operator's newest file, see apply and file
//
//	boot NODE…        crash NODE…           power on, power cut
//	operator tend                           switches on what is off though it has power
//	operator confirm NODE [AT]              confirms that a node is off, if it truly is
//	device DEVICE ok|fails|times-out|late=D|dead|lies [NODE…]   towards these nodes only
//	watchdog NODE ok|none|round=D|dozes     the machine's; one that dozes stands still with it
//	ping NODE… up|down                      whether it reaches the ping hosts
//	service NODE… CHECK fails|works         what the check looks at
//	kill NODE…        restart NODE…         SIGKILL the daemon, start it again
//	leave NODE        rejoin = restart      the daemon is asked to say goodbye
//	pause NODE [D]    resume NODE           the daemon is not scheduled
//	suspend NODE [D]  halt NODE [D]  wakeup NODE   the machine stands still; CLOCK_MONOTONIC_RAW too, or not
//	migrate NODE [D]                        the same, and no clock of it shows the time
//	drift NODE BOOT RAW                     parts per million
//	slew NODE PPM                           of CLOCK_BOOTTIME alone
//	wallclock NODE D                        how far its clock for people is ahead
//	cut A B…  cut A>B  cut link=N …         from everybody if no other node is named
//	heal [A B…]
//	loss P   double P   delay D [JITTER]   norelay   relay
//	narrow BYTES                            longer messages are lost; 0: none are
//	record P                                somebody records packets and sends them again, P for each that is sent
//	slowdisk NODE D
//	full NODE…        room NODE…            the disk takes nothing, and takes it again
//	replace NODE                            an empty disk, in a machine that is off
//	backup NODE                             keeps a copy of its store as it is now
//	restore NODE [known]                    puts that back while no daemon runs; known: only if the others know what is lost
//	file NODE                               only this node's file becomes the newest one; no node: all
//	reload NODE                             offers its own file
//	apply NODE [dry]                        offers the newest file to the whole cluster, which writes it everywhere
//	order NODE VERB [ARGUMENT…]             start, stop, move, ban, maintenance, fence, … as on the command line;
//	                                        drain, disable, enable SERVER [DIRECTOR]
//	fail NODE GROUP/RESOURCE start|stop|monitor|hang-start|hang-stop|hang-monitor|immortal|no-status|soft|unable|late|claims|taken|dies=D
//	judge NODE GROUP/RESOURCE [rank=N] [unfit] [sole] [whole]   what its copy of the data is worth
//	mend NODE [GROUP/RESOURCE]
//	die NODE GROUP/RESOURCE [silently]
//	run D                                   seed=N above: with noise drawn from it
//	calm                                    all faults end
//	settle                                  calm, and see that the cluster comes to rest
//	endure NODE…                            all faults end, but these stay off: the others do without them
func (w *World) Do(line string) error {
	words, err := split(line)
	if err != nil || len(words) == 0 {
		return err
	}
	c := &command{w: w, words: words[1:]}
	do, ok := vocabulary[words[0]]
	if !ok {
		return fmt.Errorf("unknown command %q", words[0])
	}
	if err := do(c); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	return nil
}

type command struct {
	w     *World
	words []string
}

var vocabulary map[string]func(*command) error

func init() {
	vocabulary = map[string]func(*command) error{
		"cluster": (*command).cluster,
		"group":   (*command).group,
		"ungroup": (*command).ungroup,
		"check":   (*command).check,
		"service": (*command).service,

		"director": (*command).director,

		"alter":   (*command).alter,
		"boot":    each(func(n *node) error { n.w.rules.disturb(); return n.powerOn() }),
		"crash":   each(func(n *node) error { n.w.rules.bereaved(n); n.w.rules.disturb(); return n.crash() }),
		"kill":    each((*node).kill),
		"restart": each((*node).startDaemon),
		"rejoin":  each((*node).startDaemon),
		"leave":   each(func(n *node) error { return n.leave() }),
		"pause":   lasting(func(n *node) error { n.freeze(); return nil }, (*node).thaw),
		"resume":  each(func(n *node) error { n.w.rules.disturb(); n.thaw(); return nil }),
		"suspend": lasting(func(n *node) error { return n.suspend(true) }, (*node).wakeup),
		"halt":    lasting(func(n *node) error { return n.suspend(false) }, (*node).wakeup),
		"migrate": lasting((*node).migrate, (*node).wakeup),
		"wakeup":  each(func(n *node) error { n.w.rules.disturb(); n.wakeup(); return nil }),
		"drift":   (*command).drift,
		"slew":    (*command).slew,
		"wallclock": func(c *command) error {
			n, err := c.node()
			if err != nil {
				return err
			}
			d, err := c.duration(0)
			n.clock.wall = d.Milliseconds()
			return err
		},
		"cut":     func(c *command) error { return c.links(true) },
		"heal":    func(c *command) error { return c.links(false) },
		"loss":    func(c *command) error { return c.probability(&c.w.net.loss) },
		"double":  func(c *command) error { return c.probability(&c.w.net.double) },
		"delay":   (*command).delay,
		"narrow":  (*command).narrow,
		"record":  func(c *command) error { return c.probability(&c.w.net.again) },
		"norelay": func(c *command) error { c.w.net.norelay = true; return nil },
		"relay":   func(c *command) error { c.w.net.norelay = false; return nil },
		"slowdisk": func(c *command) error {
			n, err := c.node()
			if err != nil {
				return err
			}
			c.w.rules.disturb()
			n.disk.slow, err = c.duration(0)
			return err
		},
		"full":    each(func(n *node) error { n.disk.fill(n.w.now); return nil }),
		"room":    each(func(n *node) error { n.makeRoom(); return nil }),
		"replace": each((*node).replace),
		"backup":  each((*node).keep),
		"restore": func(c *command) error {
			n, err := c.node()
			if err != nil {
				return err
			}
			if c.next() == "known" && !n.remembered() {
				return fmt.Errorf("the others do not know all that %s has stored", n.name)
			}
			return n.restore()
		},
		"file": (*command).file,
		"reload": each(func(n *node) error {
			if !n.awake() {
				return fmt.Errorf("the daemon of %s does not run", n.name)
			}
			n.w.reload(n)
			return nil
		}),
		"apply":      (*command).apply,
		"addnode":    (*command).addNode,
		"removenode": (*command).removeNode,
		"fence":      (*command).fence,
		"unfence":    (*command).unfence,
		"device":     (*command).device,
		"watchdog":   (*command).watchdog,
		"ping":       (*command).ping,
		"operator":   (*command).operator,
		"order":      (*command).order,
		"fail":       (*command).fail,
		"judge":      (*command).judge,
		"mend":       (*command).mend,
		"die":        (*command).die,
		"run":        (*command).run,
		"calm":       func(c *command) error { c.w.calm(); return nil },
		"endure": func(c *command) error {
			nodes, err := c.nodes()
			if err == nil {
				c.w.Endure(nodes)
			}
			return err
		},
		"settle": func(c *command) error { c.w.Settle(); return nil },
	}
}

// each returns a command that calls do for each named node.
func each(do func(*node) error) func(*command) error {
	return func(c *command) error {
		nodes, err := c.nodes()
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if err := do(n); err != nil {
				return err
			}
		}
		return nil
	}
}

// lasting returns a command for a fault with an optional duration.
func lasting(begin func(*node) error, end func(*node)) func(*command) error {
	return func(c *command) error {
		n, err := c.node()
		if err != nil {
			return err
		}
		d, err := c.duration(0)
		if err != nil {
			return err
		}
		c.w.rules.disturb()
		if err := begin(n); err != nil {
			return err
		}
		if d > 0 {
			boots := n.boots
			c.w.after(d, func() {
				if n.boots == boots {
					c.w.rules.disturb()
					end(n)
				}
			})
		}
		return nil
	}
}

func (c *command) next() string {
	if len(c.words) == 0 {
		return ""
	}
	word := c.words[0]
	c.words = c.words[1:]
	return word
}

func (c *command) node() (*node, error) { return c.w.find(c.next()) }

func (c *command) nodes() ([]*node, error) {
	if len(c.words) == 0 {
		return nil, fmt.Errorf("which node?")
	}
	var nodes []*node
	for len(c.words) > 0 {
		word := c.next()
		if word == "all" {
			nodes = append(nodes, c.w.nodes...)
			continue
		}
		n, err := c.w.find(word)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// nodesBut reads nodes up to the last words, which are left.
func (c *command) nodesBut(last int) ([]*node, error) {
	if len(c.words) < last {
		return nil, fmt.Errorf("something is missing")
	}
	rest := c.words[len(c.words)-last:]
	c.words = c.words[:len(c.words)-last]
	nodes, err := c.nodes()
	c.words = rest
	return nodes, err
}

func (c *command) duration(none time.Duration) (time.Duration, error) {
	word := c.next()
	if word == "" {
		return none, nil
	}
	return time.ParseDuration(word)
}

func (c *command) probability(p *float64) error {
	f, err := strconv.ParseFloat(c.next(), 64)
	if err != nil || f < 0 || f > 1 {
		return fmt.Errorf("a probability between 0 and 1 is wanted")
	}
	c.w.rules.disturb()
	*p = f
	return nil
}

func (c *command) run() error {
	d, err := c.duration(time.Second)
	if err == nil {
		c.w.Run(d)
	}
	return err
}

// split cuts a line into words; double quotes hold words together, also after
// a key: x="a b".
func split(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	in, quoted := false, false
	for _, r := range line {
		switch {
		case r == '"':
			quoted = !quoted
			in = true
		case r == '#' && !quoted && !in:
			return words, nil
		case (r == ' ' || r == '\t') && !quoted:
			if in {
				words = append(words, word.String())
				word.Reset()
				in = false
			}
		default:
			in = true
			word.WriteRune(r)
		}
	}
	if quoted {
		return nil, fmt.Errorf("unfinished quotation: %s", line)
	}
	if in {
		words = append(words, word.String())
	}
	return words, nil
}

// options reads the KEY=VALUE words that are left.
func (c *command) options(set func(key, value string) error) error {
	for len(c.words) > 0 {
		key, value, _ := strings.Cut(c.next(), "=")
		if err := set(key, value); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}

// profiles maps each profile to its keepalive and deadtime.
var profiles = map[string][2]time.Duration{
	"normal":  {500 * time.Millisecond, 2 * time.Second},
	"fast":    {50 * time.Millisecond, 200 * time.Millisecond},
	"classic": {2 * time.Second, 30 * time.Second},
}

func (c *command) cluster() error {
	w := c.w
	if len(w.nodes) > 0 {
		return fmt.Errorf("there is a cluster already")
	}
	cl := config.Cluster{
		Name: "simulated", Profile: "normal", Port: 694,
		TwoNode: config.Takeover, BootAlone: config.BootWait, NoQuorum: config.QuorumStop,
	}
	links := 1
	err := c.options(func(key, value string) (err error) {
		names := strings.Split(value, ",")
		switch key {
		case "nodes", "witness", "learner":
			for _, name := range names {
				votes := 1
				if key == "learner" {
					votes = 0
				}
				cl.Nodes = append(cl.Nodes, config.Node{Name: name, Witness: key == "witness", Votes: votes})
			}
		case "seed":
			var seed uint64
			if seed, err = strconv.ParseUint(value, 10, 64); err == nil {
				w.opts.Seed, w.opts.Noise = seed, true
				w.seed()
			}
		case "profile":
			if _, ok := profiles[value]; !ok {
				return fmt.Errorf("unknown profile %q", value)
			}
			cl.Profile = value
		case "keepalive":
			cl.Keepalive, err = time.ParseDuration(value)
		case "deadtime":
			cl.Deadtime, err = time.ParseDuration(value)
		case "warntime":
			cl.Warntime, err = time.ParseDuration(value)
		case "initdead":
			cl.Initdead, err = time.ParseDuration(value)
		case "failback_delay":
			cl.FailbackDelay, err = time.ParseDuration(value)
		case "links":
			links, err = strconv.Atoi(value)
		case "ping":
			cl.Ping = names
		case "snapshots":
			w.snapshots, err = strconv.ParseUint(value, 10, 32)
		case "boot_alone":
			cl.BootAlone = config.BootAlone(value)
		default:
			err = w.decree(&cl, key, value)
		}
		return err
	})
	if err != nil {
		return err
	}
	p := profiles[cl.Profile]
	defaults := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	defaults(&cl.Keepalive, p[0])
	defaults(&cl.Deadtime, p[1])
	defaults(&cl.Warntime, cl.Deadtime/2)
	defaults(&cl.Initdead, 2*cl.Deadtime)
	for i := range cl.Nodes {
		for l := range links {
			cl.Nodes[i].Addresses = append(cl.Nodes[i].Addresses, fmt.Sprintf("10.%d.0.%d", l, i+1))
		}
		if w.byName[cl.Nodes[i].Name] != nil {
			return fmt.Errorf("node %s is named twice", cl.Nodes[i].Name)
		}
		w.newNode(cl.Nodes[i].Name)
	}
	w.net.grow(w, links)
	w.file = cl
	w.spread()
	return nil
}

// newNode makes a machine, which is off.
func (w *World) newNode(name string) *node {
	n := &node{w: w, id: len(w.nodes), name: name, byKey: map[string]*resource{}, faults: map[string]*trouble{}, ill: map[string]bool{}}
	if w.opts.Noise {
		n.clock.bootRate = w.luck.Int64N(2*maxDrift) - maxDrift
		n.clock.rawRate = w.luck.Int64N(2*maxDrift) - maxDrift
		n.clock.wall = w.luck.Int64N(4000) - 2000
	}
	w.nodes = append(w.nodes, n)
	w.byName[n.name] = n
	return n
}

// spread gives every node the newest file, as the operator copies it.
func (w *World) spread() {
	for _, n := range w.nodes {
		n.file = w.file
	}
	w.ops.newest[w.file.Digest()] = w.file
}

// exclusives are the agents of storage, by their usual names.
var exclusives = []string{"drbddisk", "Filesystem", "LVM"}

func (c *command) group() error {
	w := c.w
	if len(w.nodes) == 0 {
		return fmt.Errorf("cluster comes first")
	}
	name, line := c.next(), strings.Fields(c.next())
	if len(line) < 2 {
		return fmt.Errorf("a preferred node and a resource are wanted")
	}
	g := config.Group{Name: name, Requires: config.RequiresNothing, Text: strings.Join(line, " ")}
	preferred := strings.Split(line[0], ",")
	g.Preferred = len(preferred)
	g.Nodes = preferred
	sample := config.Resource{
		StartTimeout: 5 * time.Second, StopTimeout: 5 * time.Second,
		MonitorInterval: 10 * time.Second, MonitorTimeout: 5 * time.Second,
		OnFailure: config.FailRestart, FailureLimit: 3, FailureTimeout: 10 * time.Minute,
	}
	only, copies := false, false
	err := c.options(func(key, value string) (err error) {
		switch key {
		case "requires":
			g.Requires, g.RequiresWritten = config.Requires(value), true
		case "auto_failback":
			g.AutoFailback = value == "" || value == "true"
		case "nodes":
			g.Nodes, only = strings.Split(value, ","), true
		case "copies":
			copies = true
		case "needs":
			g.Needs, err = needs(value)
		case "limit":
			sample.FailureLimit, err = strconv.Atoi(value)
		case "on_failure":
			sample.OnFailure = config.OnFailure(value)
		case "failure_timeout":
			sample.FailureTimeout, err = time.ParseDuration(value)
		case "start":
			sample.StartTimeout, err = time.ParseDuration(value)
		case "stop":
			sample.StopTimeout, err = time.ParseDuration(value)
		case "monitor":
			sample.MonitorInterval, err = time.ParseDuration(value)
		default:
			err = fmt.Errorf("unknown option")
		}
		return err
	})
	if err != nil {
		return err
	}
	if !only {
		for _, n := range w.file.Nodes {
			if !n.Witness && !slices.Contains(g.Nodes, n.Name) {
				g.Nodes = append(g.Nodes, n.Name)
			}
		}
	}
	for _, n := range g.Nodes {
		if _, ok := w.file.Node(n); !ok {
			return fmt.Errorf("there is no node %q", n)
		}
	}
	for _, word := range line[1:] {
		r := sample
		r.Name, r.Agent = word, word
		if agent, args, ok := strings.Cut(word, "::"); ok {
			r.Agent, r.Args = agent, strings.Split(args, "::")
			r.Name = agent
		}
		if _, err := netip.ParseAddr(word); err == nil {
			r.Agent, r.Args, r.Address = "IPaddr2", []string{word}, true
		}
		r.Exclusive = slices.Contains(exclusives, r.Agent)
		if r.Agent == "Filesystem" {
			r.Claims = r.Args[:min(len(r.Args), 2)]
		}
		r.Replicated = copies && r.Agent == "drbddisk"
		g.SplitBrain = g.SplitBrain || r.Exclusive && g.Requires == config.RequiresNothing
		g.Resources = append(g.Resources, r)
	}
	w.limited[name] = only
	groups := slices.Clone(w.file.Groups)
	if i := slices.IndexFunc(groups, func(o config.Group) bool { return o.Name == name }); i >= 0 {
		groups[i] = g
	} else {
		groups = append(groups, g)
	}
	w.file.Groups = groups
	w.rules.configured(&config.Cluster{Groups: []config.Group{g}})
	w.directed()
	if !w.started() {
		w.spread()
	}
	return nil
}

func (w *World) started() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.boots > 0 })
}

func (c *command) ungroup() error {
	name := c.next()
	if _, ok := c.w.file.Group(name); !ok {
		return fmt.Errorf("there is no group %q", name)
	}
	c.w.file.Groups = slices.DeleteFunc(slices.Clone(c.w.file.Groups), func(g config.Group) bool { return g.Name == name })
	g := c.w.rules.group(name)
	g.version++
	g.dropped = c.w.now
	return nil
}

func (c *command) file() error {
	if err := c.w.refused(); err != nil && c.w.started() {
		return err // an operator does not copy an invalid file
	}
	if len(c.words) == 0 {
		c.w.spread()
		return nil
	}
	nodes, err := c.nodes()
	for _, n := range nodes {
		n.file = c.w.file
	}
	c.w.ops.newest[c.w.file.Digest()] = c.w.file
	return err
}

// leave asks the daemon to leave the cluster, as SIGTERM does.
func (n *node) leave() error {
	if n.daemon == nil {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	n.w.tracef("%s is asked to leave", n.name)
	n.daemon.leaving = true
	n.feed(cluster.Leave{})
	return nil
}

// replace gives a machine an empty disk, or its state directory is moved away
// while no daemon runs.
func (n *node) replace() error {
	if n.daemon != nil {
		return fmt.Errorf("the daemon of %s runs", n.name)
	}
	for _, peer := range n.w.voters() {
		if len(n.w.voters()) == 2 && peer != n && !peer.copies(n) {
			return fmt.Errorf("%s holds no copy of what %s has stored: without it nobody could ever decide again", peer.name, n.name)
		}
	}
	n.disk = disk{life: n.disk.life + 1, lost: n.ended}
	n.w.tracef("%s gets an empty disk", n.name)
	return nil
}

// copies reports whether everything committed on the other's disk is on this
// node's disk as well.
func (n *node) copies(other *node) bool {
	mine, theirs := n.w.rules.checked[n], n.w.rules.checked[other]
	return theirs == nil || mine != nil && mine.lineage == theirs.lineage && mine.upto >= theirs.upto
}

func (c *command) drift() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	boot, err := strconv.ParseInt(c.next(), 10, 64)
	if err != nil {
		return err
	}
	raw, err := strconv.ParseInt(c.next(), 10, 64)
	n.clock.change(c.w.now)
	n.clock.bootRate, n.clock.rawRate = boot, raw
	return err
}

func (c *command) slew() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	ppm, err := strconv.ParseInt(c.next(), 10, 64)
	if err != nil {
		return err
	}
	n.clock.change(c.w.now)
	n.clock.bootRate = ppm
	return nil
}

// links cuts or heals. Nodes named together are cut from each other and, if
// there is only one, from everybody.
func (c *command) links(cut bool) error {
	net := &c.w.net
	c.w.rules.disturb()
	if len(c.words) == 0 {
		if cut {
			return fmt.Errorf("what is to be cut?")
		}
		net.heal()
		return nil
	}
	which := -1
	if value, ok := strings.CutPrefix(c.words[0], "link="); ok {
		l, err := strconv.Atoi(value)
		if err != nil || l < 1 || l > net.links {
			return fmt.Errorf("there are links 1 to %d", net.links)
		}
		which = l - 1
		c.next()
	}
	set := func(from, to *node) {
		for l := range net.cut {
			if (which < 0 || which == l) && from != to {
				net.cut[l][from.id][to.id] = cut
			}
		}
	}
	var together []*node
	one := false
	for len(c.words) > 0 {
		word := c.next()
		if from, to, ok := strings.Cut(word, ">"); ok {
			a, err := c.w.find(from)
			if err != nil {
				return err
			}
			one = true
			if to == "all" {
				for _, b := range c.w.nodes {
					set(a, b)
				}
				continue
			}
			b, err := c.w.find(to)
			if err != nil {
				return err
			}
			set(a, b)
			continue
		}
		n, err := c.w.find(word)
		if err != nil {
			return err
		}
		together = append(together, n)
	}
	if len(together) == 0 && !one {
		together = c.w.nodes
	}
	if len(together) == 1 {
		for _, b := range c.w.nodes {
			set(together[0], b)
			set(b, together[0])
		}
	}
	for _, a := range together {
		for _, b := range together {
			if len(together) > 1 {
				set(a, b)
			}
		}
	}
	return nil
}

func (c *command) narrow() error {
	most, err := strconv.Atoi(c.next())
	if err != nil || most < 0 {
		return fmt.Errorf("how many bytes?")
	}
	c.w.rules.disturb()
	c.w.net.narrow = most
	return nil
}

func (c *command) delay() error {
	c.w.rules.disturb()
	d, err := c.duration(0)
	if err != nil {
		return err
	}
	c.w.net.delay = d
	c.w.net.jitter, err = c.duration(0)
	return err
}

func (c *command) order() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	if n.daemon == nil {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	o := cluster.Order{Verb: cluster.Verb(c.next())}
	switch o.Verb {
	case cluster.OrderStart, cluster.OrderStop, cluster.OrderRestart:
		o.Group = c.next()
	case cluster.OrderMove, cluster.OrderBan, cluster.OrderClear:
		o.Group = c.next()
		if len(c.words) > 0 && c.words[0] != "force" && c.words[0] != "for" {
			o.Node = c.next()
		}
		if len(c.words) > 0 && c.words[0] == "for" {
			c.next()
			if o.For, err = time.ParseDuration(c.next()); err != nil {
				return err
			}
		}
	case cluster.OrderCleanup:
		o.Group, o.Resource = c.next(), c.next()
	case cluster.OrderNewest: // as the storage does, of its own node
		o.Group, o.Resource, _ = strings.Cut(c.next(), "/")
		o.Node = n.name
	case cluster.OrderStandby, cluster.OrderOnline, cluster.OrderFence, cluster.OrderConfirm, cluster.OrderForget, cluster.OrderWhatIf:
		o.Node = c.next()
	case cluster.OrderManage, cluster.OrderUnmanage:
		o.Group = c.next()
	case cluster.OrderDrain, cluster.OrderDisable, cluster.OrderEnable:
		o.Server, o.Director = c.next(), c.next()
	case cluster.OrderMaintenance, cluster.OrderReady:
		switch name := c.next(); {
		case name == "":
		case c.w.byName[name] != nil:
			o.Node = name
		default:
			o.Group = name
		}
	default:
		return fmt.Errorf("unknown order %q", o.Verb)
	}
	if len(c.words) > 0 && c.words[0] == "force" {
		c.next()
		o.Force = true
	}
	c.w.order(n, o)
	return nil
}

// apply offers the newest file to the whole cluster at a node.
func (c *command) apply() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	if n.daemon == nil {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	if err := c.w.refused(); err != nil {
		return err
	}
	c.w.apply(n, c.next() == "dry")
	return nil
}

// operator simulates a person in the server room.
func (c *command) operator() error {
	w := c.w
	switch what := c.next(); what {
	case "confirm":
		n, err := c.node()
		if err != nil {
			return err
		}
		if n.powered {
			return fmt.Errorf("%s runs: nobody confirms that it is off", n.name)
		}
		at := w.anybody()
		if word := c.next(); word != "" {
			if at, err = w.find(word); err != nil {
				return err
			}
		}
		if at == nil || at.daemon == nil {
			return fmt.Errorf("no daemon runs to which it could be said")
		}
		w.order(at, cluster.Order{Verb: cluster.OrderConfirm, Node: n.name})
	case "tend":
		w.tend()
	default:
		return fmt.Errorf("an operator can confirm and tend, not %q", what)
	}
	return nil
}

// tend switches on the nodes that are off although they have power.
func (w *World) tend() {
	for _, n := range w.nodes {
		if !n.powered && !n.dark && n.boots > 0 && !slices.Contains(w.away, n) && w.broken == nil {
			w.rules.disturb()
			_ = n.powerOn()
		}
	}
}

func (c *command) fail() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	key := c.next()
	t := n.faults[key]
	if t == nil {
		t = &trouble{}
		n.faults[key] = t
	}
	for len(c.words) > 0 {
		word := c.next()
		after, dies := strings.CutPrefix(word, "dies=")
		switch {
		case dies:
			if t.dieAfter, err = time.ParseDuration(after); err != nil {
				return err
			}
		case word == "start":
			t.failStart = true
		case word == "stop":
			t.failStop = true
		case word == "monitor":
			t.failMonitor = true
		case word == "hang-start":
			t.hangStart = true
		case word == "hang-stop":
			t.hangStop = true
		case word == "hang-monitor":
			t.hangMonitor = true
		case word == "immortal":
			t.immortal = true
		case word == "no-status":
			t.noStatus = true
		case word == "taken":
			t.taken = true
		case word == "claims":
			t.claims = true
		case word == "late":
			t.late = true
		case word == "unable":
			t.unable = true
			if r := n.byKey[key]; r != nil && r.def.Address && r.state == truthRunning {
				r.die(false) // its interface is gone
			}
			defer n.lookAgain()
		case word == "soft":
			t.soft = true
		default:
			return fmt.Errorf("unknown way to fail %q", word)
		}
	}
	return nil
}

func (c *command) judge() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	group, resource, _ := strings.Cut(c.next(), "/")
	ev := cluster.Judged{Group: group, Resource: resource}
	for len(c.words) > 0 {
		word := c.next()
		rank, ranked := strings.CutPrefix(word, "rank=")
		switch {
		case ranked:
			if ev.Standing.Rank, err = strconv.Atoi(rank); err != nil {
				return err
			}
		case word == "unfit":
			ev.Standing.Unfit = "it is outdated"
		case word == "sole":
			ev.Standing.Sole = "the other copy is not whole"
		case word == "whole":
			ev.Standing.Whole = true
		default:
			return fmt.Errorf("unknown worth %q", word)
		}
	}
	if n.daemon == nil {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	n.feed(ev)
	return nil
}

func (c *command) mend() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	n.mend(c.next())
	return nil
}

// fix ends the faults of a resource, or of all if key is empty. The daemon is
// notified of prerequisites that have returned.
func (n *node) mend(key string) {
	back := false
	for _, k := range slices.Sorted(maps.Keys(n.faults)) {
		if key != "" && k != key {
			continue
		}
		unable := n.faults[k].unable
		delete(n.faults, k)
		if group, resource, _ := strings.Cut(k, "/"); unable {
			back = true
			n.feed(cluster.Suspect{Group: group, Resource: resource})
		}
	}
	if back {
		n.lookAgain()
	}
}

func (c *command) die() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	r := n.byKey[c.next()]
	if r == nil || r.state != truthRunning {
		return fmt.Errorf("it does not run there")
	}
	r.die(c.next() == "silently")
	return nil
}
