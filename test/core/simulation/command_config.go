package simulation

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
)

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
		BootAlone: config.BootWait,
	}
	links := 1
	err := c.options(func(key, value string) (err error) {
		if ok, err := setTiming(&cl, key, value); ok {
			return err
		}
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
			seed, err = strconv.ParseUint(value, 10, 64)
			if err == nil {
				w.opts.Seed = seed
				w.opts.Noise = true
				w.seed()
			}
		case "failback_delay":
			cl.FailbackDelay, err = time.ParseDuration(value)
		case "links":
			links, err = strconv.Atoi(value)
		case "ping":
			cl.Ping = names
		case "snapshots":
			w.snapshots, err = strconv.ParseUint(value, 10, 32)
		default:
			err = w.setPolicy(&cl, key, value)
		}
		return err
	})
	if err != nil {
		return err
	}
	return w.build(cl, links)
}

// build fills in the default timings, and creates the nodes and their network.
func (w *World) build(cl config.Cluster, links int) error {
	completeTiming(&cl)
	for i := range cl.Nodes {
		for l := range links {
			cl.Nodes[i].Addresses = append(cl.Nodes[i].Addresses, fmt.Sprintf("10.%d.0.%d", l, i+1))
		}
		if w.byName[cl.Nodes[i].Name] != nil {
			return fmt.Errorf("node %s is named twice", cl.Nodes[i].Name)
		}
		w.newNode(cl.Nodes[i].Name).witness = cl.Nodes[i].Witness
	}
	w.net.grow(w, links)
	w.file = cl
	w.applyTwoNodeDefault()
	w.timing = w.timingOf(&cl)
	w.distributeFile()
	return nil
}

// newNode makes a machine, which is off.
func (w *World) newNode(name string) *node {
	n := &node{
		w:       w,
		id:      len(w.nodes),
		name:    name,
		byKey:   map[string]*resource{},
		faults:  map[string]*resourceFaults{},
		failing: map[string]bool{},
	}
	if w.opts.Noise {
		n.clock.bootRate = w.random.Int64N(2*maxDrift) - maxDrift
		n.clock.rawRate = w.random.Int64N(2*maxDrift) - maxDrift
		n.clock.wall = w.random.Int64N(4000) - 2000
	}
	w.nodes = append(w.nodes, n)
	w.byName[n.name] = n
	return n
}

// distributeFile gives every node the newest file, as the operator copies it.
func (w *World) distributeFile() {
	for _, n := range w.nodes {
		n.file = w.file
	}
	w.ops.configs[w.file.Digest()] = w.file
}

// storageAgents lists the agents that manage exclusive storage.
var storageAgents = []string{"drbddisk", "reservation", "Filesystem", "LVM"}

//nolint:gocyclo // one case for each option
func (c *command) group() error {
	w := c.w
	if len(w.nodes) == 0 {
		return fmt.Errorf("the cluster command must come first")
	}
	name := c.next()
	line := strings.Fields(c.next())
	if len(line) < 2 {
		return fmt.Errorf("a group needs a preferred node and a resource")
	}
	g := config.Group{Name: name, Requires: config.RequiresNothing, Text: strings.Join(line, " ")}
	preferred := strings.Split(line[0], ",")
	g.Preferred = len(preferred)
	g.Nodes = preferred
	sample := config.Resource{
		StartTimeout: 5 * time.Second, StopTimeout: 5 * time.Second,
		MonitorTimeout: 5 * time.Second,
		OnFailure:      config.FailRestart, FailureLimit: 3, FailureTimeout: 10 * time.Minute,
	}
	only, copies, localData := false, false, false
	var db database
	sample.Replication = config.Synchronous
	err := c.options(func(key, value string) (err error) {
		switch key {
		case "requires":
			g.Requires = config.Requires(value)
			g.RequiresExplicit = true
		case "drain":
			g.DrainTimeout = new(time.Duration)
			*g.DrainTimeout, err = time.ParseDuration(value)
		case "move_by_weight":
			g.MoveByWeight = true
		case "auto_failback":
			g.AutoFailback = value == "" || value == "true"
		case "nodes":
			g.Nodes = strings.Split(value, ",")
			only = true
		case "hooks":
			g.Hooks, err = allHooks(value)
		case "copies":
			copies = true
		case "local_data":
			localData = true
		case "volatile":
			db.volatile = true
		case "separate":
			db.separate = true
		case "preference":
			g.Preference, err = strconv.Atoi(value)
		case "after":
			g.After = strings.Split(value, ",")
		case "apart":
			g.Apart, err = parseApart(value)
		case "everywhere":
			g.Everywhere = strings.Split(value, ",")
		case "needs":
			g.Needs, err = parseNeeds(value)
		default:
			err = setResourceOption(&sample, key, value)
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
	w.addResources(&g, line[1:], sample, copies)
	g.SharedData = len(g.LocalData()) > 0 && !localData // otherwise a name such as mysqld would keep a group from moving
	if primary, ok := g.Database(); ok {
		w.configureDatabase(name, primary, db)
	}
	w.explicitNodes[name] = only
	w.putGroup(g)
	return nil
}

func setResourceOption(r *config.Resource, key, value string) (err error) {
	switch key {
	case "limit":
		r.FailureLimit, err = strconv.Atoi(value)
	case "replication":
		r.Replication = config.Replication(value)
	case "on_failure":
		r.OnFailure = config.OnFailure(value)
	case "failure_timeout":
		r.FailureTimeout, err = time.ParseDuration(value)
	case "start":
		r.StartTimeout, err = time.ParseDuration(value)
	case "stop":
		r.StopTimeout, err = time.ParseDuration(value)
	case "units":
		r.OwnStartTimeout = true
		r.OwnStopTimeout = true
	case "check":
		r.Check = &config.ResourceCheck{
			Type: config.CheckType(value), Port: 80, Interval: time.Second, Timeout: time.Second, Fall: 1, Rise: 1}
	case "monitor":
		r.MonitorInterval, err = time.ParseDuration(value)
	default:
		err = fmt.Errorf("unknown option")
	}
	return err
}

// addResources parses the resources of a group's line. sample holds their
// common settings.
func (w *World) addResources(g *config.Group, words []string, sample config.Resource, copies bool) {
	for _, word := range words {
		r := sample
		r.Name = word
		r.Agent = word
		if agent, args, ok := strings.Cut(word, "::"); ok {
			r.Agent = agent
			r.Args = strings.Split(args, "::")
			r.Name = agent
		}
		if r.Agent == "nfs" && len(r.Args) > 0 { // nfs::DIRECTORY
			r.Items = []string{word}
			r.Args = nil
		}
		if _, err := netip.ParseAddr(word); err == nil {
			r.Agent = "IPaddr2"
			r.Args = []string{word}
			r.Address = true
		}
		if r.MonitorInterval == 0 && (!r.Address || r.Check != nil) {
			r.MonitorInterval = 10 * time.Second
		}
		r.Exclusive = slices.Contains(storageAgents, r.Agent)
		if r.Agent == "Filesystem" {
			r.Claims = r.Args[:min(len(r.Args), 2)]
		}
		if r.Agent != "primary" {
			r.Replication = ""
		}
		setByHand := copies && r.Agent == "drbddisk"
		r.Replicated = setByHand || r.Replication != "" || w.volumeOf(r) != nil
		r.SelfFencing = r.Agent == "reservation" || w.volumeOf(r) != nil
		g.SplitBrain = g.SplitBrain || r.Exclusive && g.Requires == config.RequiresNothing
		r.Name = unusedName(g, r.Name)
		g.Resources = append(g.Resources, r)
	}
}

// unusedName numbers the resources of a group that would have the same name, as in Filesystem-2.
func unusedName(g *config.Group, base string) string {
	name := base
	isTaken := func(r config.Resource) bool { return r.Name == name }
	for number := 2; slices.ContainsFunc(g.Resources, isTaken); number++ {
		name = fmt.Sprintf("%s-%d", base, number)
	}
	return name
}

// putGroup adds or replaces a group in the operator's file.
func (w *World) putGroup(g config.Group) {
	groups := slices.Clone(w.file.Groups)
	if i := slices.IndexFunc(groups, func(o config.Group) bool { return o.Name == g.Name }); i >= 0 {
		groups[i] = g
	} else {
		groups = append(groups, g)
	}
	w.file.Groups = groups
	w.dropApart()
	w.rules.onConfigured(&config.Cluster{Groups: []config.Group{g}})
	w.updateDirectors()
	if !w.started() {
		w.distributeFile()
	} else {
		w.dropUnknownPrerequisites()
	}
}

func (w *World) started() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.boots > 0 })
}

func (c *command) ungroup() error {
	name := c.next()
	if _, ok := c.w.file.Group(name); !ok {
		return fmt.Errorf("there is no group %q", name)
	}
	c.w.file.Groups = slices.DeleteFunc(slices.Clone(c.w.file.Groups), func(g config.Group) bool {
		return g.Name == name
	})
	c.w.dropUnknownPrerequisites()
	c.w.dropApart()
	g := c.w.rules.group(name)
	c.w.rules.redefine(g)
	g.removedAt = c.w.now
	return nil
}

func (c *command) file() error {
	if err := c.w.validateFile(); err != nil && c.w.started() {
		return err // an operator does not copy an invalid file
	}
	if len(c.words) == 0 {
		c.w.distributeFile()
		return nil
	}
	nodes, err := c.nodes()
	for _, n := range nodes {
		n.file = c.w.file
	}
	c.w.ops.configs[c.w.file.Digest()] = c.w.file
	return err
}

// dropUnknownPrerequisites takes removed groups out of after in the operator's file.
func (w *World) dropUnknownPrerequisites() {
	unknown := func(name string) bool { _, ok := w.file.Group(name); return !ok }
	for i, g := range w.file.Groups {
		if slices.ContainsFunc(g.After, unknown) {
			w.file.Groups[i].After = slices.DeleteFunc(slices.Clone(g.After), unknown)
			w.rules.onConfigured(&config.Cluster{Groups: w.file.Groups[i : i+1]})
		}
	}
}

// parseApart parses the value of apart=db,mail:5.
func parseApart(value string) (all []config.Apart, err error) {
	for word := range strings.SplitSeq(value, ",") {
		name, weight, soft := strings.Cut(word, ":")
		a := config.Apart{Group: name}
		if soft {
			a.Weight, err = strconv.Atoi(weight)
			if err != nil {
				return nil, err
			}
		}
		all = append(all, a)
	}
	return all, nil
}

// dropApart removes the anti-affinities with groups that are no longer in the operator's file.
func (w *World) dropApart() {
	for i, g := range w.file.Groups {
		gone := func(a config.Apart) bool { _, there := w.file.Group(a.Group); return !there }
		if w.started() && slices.ContainsFunc(g.Apart, gone) {
			w.file.Groups[i].Apart = slices.DeleteFunc(slices.Clone(g.Apart), gone)
		}
	}
}

// changeTimeout is longer than a change takes on a cluster without faults.
const changeTimeout = 15 * time.Second

// change makes a dry run of the newest file, applies the file, and waits for the change. A transcript then shows
// the prediction beside what has happened.
func (c *command) change() error {
	w := c.w
	n, err := c.node()
	if err != nil {
		return err
	}
	if !n.responsive() {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	if err := w.validateFile(); err != nil {
		return err
	}
	before := n.activeConfig()
	w.apply(n, true)
	w.Run(time.Second)
	w.apply(n, false)
	w.Run(changeTimeout + 2*w.file.Keepalive)
	if before.Keepalive != w.file.Keepalive || before.Deadtime != w.file.Deadtime {
		w.Run(leaseGrace(config.Timing{Keepalive: before.Keepalive, Deadtime: before.Deadtime})) // the old leases expire first
	}
	return nil
}
