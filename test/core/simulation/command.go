package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/control/health"
	"haven/problem"
)

// Do executes one command of a script. It returns an error if the command is
// invalid or impossible in the current state. Durations are true time, in Go's
// syntax. NODE may be "all" where several make sense.
//
//	cluster [seed=N] nodes=n1,n2 [witness=w1] [learner=n4] [profile=normal|fast|classic]
//	        [keepalive=D deadtime=D warntime=D initdead=D] [links=N]
//	        [two_node=takeover|fence] [boot_alone=wait|takeover|fence]
//	        [fence_delay=D] [watchdog=required|automatic[,TIMEOUT[,STOP_TIME]]] [ping=ADDRESS] [failback_delay=D]
//	        [snapshots=N applied entries]
//	fence DEVICE targets=n1,n2 [agent=manual|watchdog|…] [level=N] [action=reboot|off] [timeout=D] [retries=N]
//	        [monitor=D] [check=TYPE] [latency=D of a call] [power=NODE whose supply it shares]
//	group NAME "PREFERRED RESOURCE…" [requires=nothing|quorum|fencing] [auto_failback] [move_by_weight] [nodes=…] [limit=N]
//	        [on_failure=…] [failure_timeout=D] [start=D stop=D monitor=D] [copies: drbddisk is replicated, see copystate]
//	        [local_data: a database such as mysqld does not get shared_data]
//	        [units: their own timeouts apply, so a slow-start or slow-stop may exceed start and stop]
//	        [preference=WEIGHT] [needs=CHECK[:WEIGHT|:strict],…] [apart=GROUP[:WEIGHT],…] [after=GROUP,…]
//	        [everywhere=CHECK,… of needs] [drain=D]
//	        [hooks[=D that each takes; beyond 30s they fail]]
//	        with a resource primary::UNIT: [replication=synchronous|strict|asynchronous] [volatile: a replica that restarts
//	        loses what it has not applied] [separate: each server begins with its own database, not with a copy]
//	        the resource reservation is a shared disk that fences itself; nothing fences Filesystem::/dev/unfenced
//	volume NAME NODE NODE [handlers] [dedicated: partitions spare its link] [timeout=D] [resync=D]
//	        [unsupplied: Haven cannot supply the handler that the file lacks]
//	                                        DRBD with data and clients, for a later group with drbddisk::NAME
//	director NAME "VIRTUAL SERVER…"         ADDRESS:PORT each, servers also without the port; no servers: it is removed
//	check NAME [nodes=… interval=D timeout=D fall=N replica=GROUP everywhere=UNIT]   of a service on all nodes, see needs
//	ungroup NAME   uncheck NAME   addnode NODE [witness|learner]   removenode NODE   unfence DEVICE
//	alter [two_node=…] [boot_alone=…] [fence_delay=D] [watchdog=off|required|automatic[,TIMEOUT[,STOP_TIME]]]
//	timing [profile=…] [keepalive=D deadtime=D warntime=D initdead=D]
//	                                these change the operator's newest file, see apply and file
//
//	boot NODE…        crash NODE…           power on, power cut
//	operator poweron                        switches on nodes that are off but have power
//	operator repair                         replaces the failed disks of volumes, and resolves their split brains
//	operator confirm NODE [AT]              confirms that a node is off, if it actually is
//	device DEVICE ok|fails|times-out|late=D|dead|lies|refused|unkillable [NODE…]   towards these nodes only
//	watchdog NODE ok|none|round=D|pauses    the machine's; one that pauses is virtual, and stands still with it
//	watchdog NODE slow|broken               it takes twice its timeout, or never resets
//	ping NODE… up|down                      whether it reaches the ping hosts
//	falsegossip NODE… on|off                the others' memberlist declares it failed, although it runs
//	badpaths NODE… on|off                   the gossip reports packet loss on all its paths, although packets arrive
//	service NODE… CHECK fails|works         the checked service
//	unit NODE… UNIT crashes|stops|hangs|expires|loops|reloads|restarts|recovers   the unit of a check with everywhere; it
//	                                        recovers from a crash by its own Restart=, and only a restart ends a hang
//	unit NODE… UNIT fail-start|slow-start=D|warmup=D|masked|unanswered|installing|shutdown|ok   these last until ok
//	kill NODE…        restart NODE…         SIGKILL the daemon, start it again
//	leave NODE        rejoin = restart      the daemon leaves the cluster cleanly
//	pause NODE [D]    resume NODE           the daemon is not scheduled
//	suspend NODE [D]  halt NODE [D]  wakeup NODE   the machine is paused; CLOCK_MONOTONIC_RAW too, or not
//	migrate NODE [D]                        the same, and all its clocks stop
//	slew NODE PPM                           parts per million, of CLOCK_BOOTTIME alone
//	wallclock NODE D                        how far its wall clock is ahead
//	cut A B…  cut A>B  cut link=N …         from everybody if no other node is named
//	heal [A B…]
//	unplug NODE…      plug NODE…            all its networks lose their carrier, and get it back
//	loss P   duplicate P   delay D [JITTER]   norelay   relay
//	firewall                                from now on ARP passes the cuts: all nodes are on the link of the virtual IPs
//	mtu BYTES [to=NODE] [delay=D]           longer messages are lost, or take D longer; 0: none are
//	replay P                                each packet is followed by a replayed one with probability P
//	slowdisk NODE D
//	full NODE…        freespace NODE…       the disk is full, and has space again
//	hangdisk NODE [GROUP…] [state] [lasting]   its data disks hang until a reboot, or only those of these groups; state: the
//	                                        disk of the cluster state too; lasting: the data disks also after a reboot
//	freedisk NODE…                          they answer again
//	replace NODE                            an empty disk, in a machine that is off
//	clone NODE [exact]                      makes NODE-twin, a copy that is off; exact: with the same hardware identity
//	arp NODE                                of a node and its twin, this one gets the packets
//	backup NODE                             keeps a copy of its store and of its other disks as they are now
//	restore NODE [known]                    puts the store back while no daemon runs; known: only if the others know what is lost
//	restore NODE machine                    puts its file and its replicas back too, while it is off
//	noholdings NODE                         its records of the groups that it holds are lost, as if they could not be written
//	snapshot NODE   revert NODE             the same for a running virtual machine, whose clocks go back too
//	forge WITNESS NODE order|entry|term|handover|removal|lineage|failure|future|extension [GROUP]
//	                                        one message of a stolen witness
//	rotate                                  all nodes get a new key, and forget the old one
//	file NODE                               only this node's file becomes the newest one; no node: all
//	rename NODE NAME AT                     AT offers a file in which the node has another name
//	reload NODE [force]                     offers its own file
//	apply NODE [dry|stopped|BASE-VERSION]   offers the newest file to the whole cluster, which writes it everywhere
//	change NODE                             on a cluster at rest: a dry run, apply, and a wait for the change
//	order NODE begin-job|end-job TIMER RUN  as the job of a timer does; the runs of a timer are numbered from 1
//	order NODE [dry-run] VERB [ARGUMENT…]   start, stop, move, ban, maintenance, fence, … as on the command line;
//	                                        drain, disable, enable SERVER [DIRECTOR]; ack [CODE]: the problems that NODE shows
//	                                        stop-resource, start-resource, restart-resource GROUP RESOURCE
//	fail NODE GROUP/RESOURCE start|stop|monitor|hang-start|hang-stop|hang-monitor|hang-all|unkillable|
//	                         no-status|soft|unable|unanswered|short|late|always-running|address-taken|needs-earlier|dies=D|
//	                         slow-start=D|slow-stop=D|restarting|upgrading: its package has stopped it|
//	                         installing: other packages are being installed
//	fail NODE GROUP/RESOURCE check|hung|warmup=D   it runs, but its check fails: until repaired, until stopped, or after each start
//	drbd NODE VOLUME cut|heal|slow-status=D   the replication link alone; the age of the agent's reports
//	drbd NODE VOLUME no-handlers            an operator takes the fencing policy away, and Haven cannot supply it
//	drbd NODE VOLUME adjust                 drbdadm adjust removes the policy that Haven has supplied
//	drbd NODE VOLUME rejected-handshake     the next status shows the copy as up to date, and connected to a diskless Primary
//	drbd NODE VOLUME disk-error|new-disk|resync   detached until a reboot; blank; `haven drbd resync`
//	copystate NODE GROUP/RESOURCE [rank=N] [unfit] [sole] [needs-peer] [peer-uptodate]   of storage that is no volume;
//	        [unreported: until the node is asked] [mute: even then]
//	database NODE GROUP kill|hang|cut|lag=D|slow-apply|slow-boot=D|ok   its server, or the replication alone; ok ends these faults
//	database NODE GROUP wipe|copy           its data is lost, and an empty database made; `haven database copy`
//	database NODE GROUP replica-of=NODE     another manager has set up its replication
//	database NODE GROUP clone=N             it has N writes of its own, under the same identity as the others
//	database NODE GROUP backup|restore|roll-back   a backup is made; is restored by mistake; is restored to undo the later writes
//	foreign NODE GROUP [RESOURCE… [again]]  another manager starts these, or all; again: although the group has had an owner
//	rehearse NODE…                          until the faults end, they rehearse each group for which they stand by, every
//	                                        five seconds; a probe that meets a rehearsal has no result
//	handback                                systemd takes over the resources that the configuration has released, on each
//	                                        node where they have stopped: Haven must not touch them again
//	install old|previous|current NODE…      the release of their next daemons
//	renew NODE   reboot NODE                restarts the daemon as an upgrade does; reboots a standby cleanly
//	restartdaemon NODE [D]                  systemctl restart havend; the next daemon starts D after the exit
//	stray                                   on a cluster at rest: a resource is started on a standby, and must be stopped
//	repair NODE [GROUP/RESOURCE]
//	die NODE GROUP/RESOURCE [silently]
//	run D                                   seed=N above: with noise drawn from it
//	wait D                                  the same, but ends early when the cluster is at rest
//	isolateowner                            isolates the node that runs all groups while a voter is absent: it must keep them
//	await GROUP                             while the faults last: if healthy members may decide, the group must come to run
//	awaitdisk GROUP                         waits until the group runs on a working disk, or a failover is overdue
//	endfaults [NODE…]                       all faults end, but these machines do not boot
//	settle                                  endfaults, and check that the cluster comes to rest
//	settlewithout NODE…                     all faults end, but these stay off: the others do without them
func (w *World) Do(line string) error {
	words, err := splitWords(line)
	if err != nil || len(words) == 0 {
		return err
	}
	c := &command{w: w, words: words[1:]}
	do, ok := commands[words[0]]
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

var commands map[string]func(*command) error

func init() {
	commands = map[string]func(*command) error{
		"cluster": (*command).cluster,
		"group":   (*command).group,
		"timing":  (*command).retime,
		"ungroup": (*command).ungroup,
		"check":   (*command).check,
		"uncheck": (*command).uncheck,
		"service": (*command).service,
		"unit":    (*command).unit,

		"director": (*command).director,

		"falsegossip": (*command).falseGossip,
		"badpaths":    (*command).badPaths,

		"alter":   (*command).alter,
		"boot":    forEachNode(func(n *node) error { n.w.rules.recordDisturbance(); return n.powerOn() }),
		"crash":   forEachNode(func(n *node) error { n.w.rules.recordDisturbance(); return n.crash() }),
		"kill":    forEachNode((*node).kill),
		"restart": forEachNode((*node).startDaemon),
		"rejoin":  forEachNode((*node).startDaemon),
		"leave":   forEachNode(func(n *node) error { return n.leave() }),
		"pause":   timedFault(func(n *node) error { n.pause(); return nil }, (*node).resume),
		"resume":  forEachNode(func(n *node) error { n.w.rules.recordDisturbance(); n.resume(); return nil }),
		"suspend": timedFault(func(n *node) error { return n.suspend(true) }, (*node).wakeup),
		"halt":    timedFault(func(n *node) error { return n.suspend(false) }, (*node).wakeup),
		"migrate": timedFault((*node).migrate, (*node).wakeup),
		"wakeup":  forEachNode(func(n *node) error { n.w.rules.recordDisturbance(); n.wakeup(); return nil }),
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
		"cut":       func(c *command) error { return c.links(true) },
		"heal":      func(c *command) error { return c.links(false) },
		"loss":      func(c *command) error { return c.probability(&c.w.net.loss) },
		"duplicate": func(c *command) error { return c.probability(&c.w.net.duplicate) },
		"delay":     (*command).delay,
		"mtu":       (*command).mtu,
		"replay":    func(c *command) error { return c.probability(&c.w.net.replays.probability) },
		"norelay":   func(c *command) error { c.w.net.norelay = true; return nil },
		"firewall":  func(c *command) error { c.w.net.firewall = true; return nil },
		"relay":     func(c *command) error { c.w.net.norelay = false; return nil },
		"slowdisk": func(c *command) error {
			n, err := c.node()
			if err != nil {
				return err
			}
			c.w.rules.recordDisturbance()
			n.disk.extraLatency, err = c.duration(0)
			n.disk.slowdowns++
			n.timeTestWrites(n.disk.slowdowns, 0)
			return err
		},
		"full":          forEachNode(func(n *node) error { n.disk.fill(n.w.now); return nil }),
		"freespace":     forEachNode(func(n *node) error { n.freeSpace(); return nil }),
		"hangdisk":      (*command).hangDisk,
		"freedisk":      forEachNode(func(n *node) error { n.endHang(); return nil }),
		"awaitdisk":     (*command).awaitDisk,
		"replace":       forEachNode((*node).replace),
		"clone":         (*command).clone,
		"arp":           (*command).arp,
		"noholdings":    forEachNode(func(n *node) error { clear(n.holdings); return nil }),
		"backup":        forEachNode((*node).backUpMachine),
		"restore":       (*command).restore,
		"snapshot":      forEachNode((*node).takeSnapshot),
		"revert":        forEachNode((*node).revert),
		"file":          (*command).file,
		"forge":         (*command).forge,
		"rotate":        (*command).rotate,
		"reload":        (*command).reload,
		"apply":         (*command).apply,
		"change":        (*command).change,
		"addnode":       (*command).addNode,
		"removenode":    (*command).removeNode,
		"fence":         (*command).fence,
		"rename":        (*command).rename,
		"unfence":       (*command).unfence,
		"device":        (*command).device,
		"watchdog":      (*command).watchdog,
		"ping":          (*command).ping,
		"operator":      (*command).operator,
		"order":         (*command).request,
		"fail":          (*command).fail,
		"copystate":     (*command).copyState,
		"volume":        (*command).volume,
		"drbd":          (*command).drbd,
		"database":      (*command).database,
		"foreign":       (*command).foreign,
		"rehearse":      forEachNode((*node).rehearse),
		"stray":         (*command).stray,
		"repair":        (*command).repair,
		"die":           (*command).die,
		"handback":      (*command).handBack,
		"install":       (*command).install,
		"renew":         (*command).renew,
		"reboot":        (*command).reboot,
		"restartdaemon": (*command).restartDaemon,
		"unplug":        forEachNode(func(n *node) error { n.setUnplugged(true); return nil }),
		"plug":          forEachNode(func(n *node) error { n.setUnplugged(false); return nil }),
		"isolateowner":  (*command).isolateOwner,
		"run":           (*command).run,
		"wait":          (*command).wait,
		"await":         (*command).await,
		"endfaults":     (*command).endFaults,
		"settlewithout": func(c *command) error {
			nodes, err := c.nodes()
			if err == nil {
				c.w.SettleWithout(nodes)
			}
			return err
		},
		"settle": func(c *command) error { c.w.Settle(); return nil },
	}
}

// forEachNode returns a command that calls do for each named node.
func forEachNode(do func(*node) error) func(*command) error {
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

// timedFault returns a command for a fault with an optional duration.
func timedFault(begin func(*node) error, end func(*node)) func(*command) error {
	return func(c *command) error {
		n, err := c.node()
		if err != nil {
			return err
		}
		d, err := c.duration(0)
		if err != nil {
			return err
		}
		c.w.rules.recordDisturbance()
		if err := begin(n); err != nil {
			return err
		}
		if d > 0 {
			boots := n.boots
			c.w.after(d, func() {
				if n.boots == boots {
					c.w.rules.recordDisturbance()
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

// leadingNodes parses node names, and leaves the given number of words at the end unread.
func (c *command) leadingNodes(last int) ([]*node, error) {
	if len(c.words) < last {
		return nil, fmt.Errorf("too few arguments")
	}
	rest := c.words[len(c.words)-last:]
	c.words = c.words[:len(c.words)-last]
	nodes, err := c.nodes()
	c.words = rest
	return nodes, err
}

func (c *command) duration(fallback time.Duration) (time.Duration, error) {
	word := c.next()
	if word == "" {
		return fallback, nil
	}
	return time.ParseDuration(word)
}

func (c *command) probability(p *float64) error {
	f, err := strconv.ParseFloat(c.next(), 64)
	if err != nil || f < 0 || f > 1 {
		return fmt.Errorf("expected a probability between 0 and 1")
	}
	c.w.rules.recordDisturbance()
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

// splitWords cuts a line into words; double quotes hold words together, also after
// a key: x="a b".
func splitWords(line string) ([]string, error) {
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
		return nil, fmt.Errorf("unclosed quote: %s", line)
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

// request gives a request at a node.
//
//nolint:gocyclo // one case for each verb
func (c *command) request() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	if n.daemon == nil {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	req := api.Request{Verb: api.Verb(c.next())}
	dryRun := req.Verb == api.RequestDryRun
	if dryRun {
		req.Verb = api.Verb(c.next())
	}
	switch req.Verb {
	case api.RequestStart, api.RequestStop, api.RequestRestart:
		req.Group = c.next()
	case api.RequestMove, api.RequestBan, api.RequestClear:
		req.Group = c.next()
		if len(c.words) > 0 && c.words[0] != "force" && c.words[0] != "for" {
			req.Node = c.next()
		}
		if len(c.words) > 0 && c.words[0] == "for" {
			c.next()
			req.For, err = time.ParseDuration(c.next())
			if err != nil {
				return err
			}
		}
	case api.RequestCleanup, api.RequestStopResource, api.RequestStartResource, api.RequestRestartResource:
		req.Group = c.next()
		req.Resource = c.next()
	case api.RequestNewest: // as the storage does, of its own node
		req.Storage = c.w.storageName(c.next())
		req.Node = n.name
	case api.RequestTestWatchdog,
		api.RequestStandby, api.RequestOnline, api.RequestFence, api.RequestConfirm, api.RequestForget, api.RequestReplace, api.RequestWhatIf,
		api.RequestReboot, api.RequestCancelReboot, api.RequestRenew:
		req.Node = c.next()
	case api.RequestBeginJob, api.RequestEndJob:
		req.Node = n.name
		req.Job, err = c.jobRequest()
		if err != nil {
			return err
		}
	case api.RequestStopAll, api.RequestStartAll:
	case api.RequestAcknowledge:
		only := problem.Code(c.next())
		for _, p := range health.Assess(*c.w.Status(n.name), nil).Problems {
			if only != "" && p.Code != only {
				continue
			}
			req.Acknowledgements = append(req.Acknowledgements, api.Acknowledgement{Key: p.Key(), Level: p.Level, Since: p.Since, GivenOn: n.name})
		}
	case api.RequestManage, api.RequestUnmanage:
		req.Group = c.next()
	case api.RequestDrain, api.RequestDisable, api.RequestEnable:
		req.Server = c.next()
		req.Director = c.next()
	case api.RequestMaintenance, api.RequestReady:
		name := c.next()
		switch {
		case name == "":
		case c.w.byName[name] != nil:
			req.Node = name
		default:
			req.Group = name
		}
	default:
		return fmt.Errorf("unknown order %q", req.Verb)
	}
	if len(c.words) > 0 && c.words[0] == "reboot" {
		c.next()
		req.UntilReboot = true
	}
	if len(c.words) > 0 && c.words[0] == "force" {
		c.next()
		req.Force = true
	}
	if dryRun {
		req = api.DryRunOf(req)
	}
	c.w.request(n, req)
	return nil
}

// reload offers a node's own file to the cluster.
func (c *command) reload() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	if !n.responsive() {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	c.w.reload(n, c.next() == "force")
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
	if err := c.w.validateFile(); err != nil {
		return err
	}
	option := c.next()
	version, _ := strconv.Atoi(option) // 0 for any other word
	c.w.applyEdit(n, option == "dry", version, option == "stopped")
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
			return fmt.Errorf("cannot confirm that %s is off: it has power", n.name)
		}
		at := w.anyNode()
		if word := c.next(); word != "" {
			at, err = w.find(word)
			if err != nil {
				return err
			}
		}
		if at == nil || at.daemon == nil {
			return fmt.Errorf("no daemon is running to take the order")
		}
		w.request(at, api.Request{Verb: api.RequestConfirm, Node: n.name})
	case "poweron":
		w.powerOnAll()
	case "repair":
		w.repairVolumes()
	default:
		return fmt.Errorf("an operator knows confirm, poweron and repair, not %q", what)
	}
	return nil
}

// powerOnAll switches on the nodes that are off although they have power.
func (w *World) powerOnAll() {
	for _, n := range w.nodes {
		switchedOff := !n.powered && !n.supplyCut && n.boots > 0
		if switchedOff && !slices.Contains(w.offline, n) && w.violation == nil {
			w.rules.recordDisturbance()
			_ = n.powerOn()
		}
	}
}
