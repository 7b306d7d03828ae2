package main

// The rules and what takes them away. A number in brackets is that of an attack: see
// attack-NUMBER-….txt in cluster/testdata.
var mutants = []mutant{
	{
		rule: "a coordinator that may have been deposed does not echo (16)", file: "beats.go",
		old: "return c.now.Longest(heard) > limit-limit/100",
		new: "return c.now.Longest(heard) > 100*limit",
	},
	{
		rule: "votes are refused until D-k after the newest answered beat", file: "elections.go",
		old:  "return r.elect.answered.IsZero() || r.now.Shortest(r.elect.answered) >= promise",
		new:  "return true",
		also: []edit{{"elections.go", "if !r.surelyElapsed(e.heard, r.deadtime()-k) {", "if !r.surelyElapsed(e.heard, k) {"}},
	},
	{
		rule: "a restarted daemon holds its vote back", file: "elections.go",
		old: "if r.now.Shortest(r.elect.start) < promise && !r.elect.fresh && !r.log.soleVoter() {",
		new: "if false {",
	},
	{
		rule: "\"stopped\" counts only for the newest entry (4)", file: "grant.go",
		old:  "return p.Probed && r.State == GroupStopped && r.Index >= g.Index && node != g.Owner, true",
		new:  "return p.Probed && r.State == GroupStopped, true",
		also: []edit{{"operate.go", "lg.permitIndex == g.Index && ", "g != nil && "}},
	},
	{
		core: true, rule: "no grant before the others are known to have stopped", file: "grant.go",
		old: "= clear && ok, uncontested && sure",
		new: "= clear, uncontested && sure",
	},
	{
		rule: "silence under requires = nothing lasts deadtime", file: "presence.go",
		old: "if node == c.node || !c.surelyElapsed(c.silentSince(node), c.replica.deadtime()) {",
		new: "if node == c.node || !c.surelyElapsed(c.silentSince(node), c.replica.keepalive()) {",
	},
	{
		rule: "... and no longer: an address is on another node a second after it", file: "presence.go",
		old: "if node == c.node || !c.surelyElapsed(c.silentSince(node), c.replica.deadtime()) {",
		new: "if node == c.node || !c.surelyElapsed(c.silentSince(node), 3*c.replica.deadtime()) {",
	},
	{
		core: true, rule: "surely lapsed is G + B + W later (1)", file: "grant.go",
		old: "return c.surelyElapsed(c.lastRenewal(node), c.replica.grace()+budget+w)",
		new: "return c.surelyElapsed(c.lastRenewal(node), c.replica.keepalive()+0*(w+budget))",
	},
	{
		core: true, rule: "surely lapsed counts from the own election (2)", file: "grant.go",
		old: "\tsince := c.led\n",
		new: "\tvar since Instant\n",
	},
	{
		rule: "only addresses surely lapse without a watchdog (1)", file: "grant.go",
		old: "\tdefault:\n\t\treturn false\n\t}\n\treturn c.surelyElapsed(c.lastRenewal",
		new: "\t}\n\treturn c.surelyElapsed(c.lastRenewal",
	},
	{
		rule: "a director counts as its addresses only from the next grant (1)", file: "configuration.go",
		old: "\t\tg.withhold(before)\n",
		new: "\t\t_ = before\n",
	},
	{
		rule: "a node that goes on alone after it was off counts on nothing it knew (22)", file: "alone.go",
		old: "\t\ts.doubt(r.node, peer)\n",
		new: "",
	},
	{
		rule: "where only the daemon has restarted the groups run (8)", file: "alone.go",
		old: "\tcase f.hello.Lives:\n",
		new: "\tcase false:\n",
	},
	{
		rule: "of three voters two do not fence each other", file: "alone.go",
		old: "if r.log != nil && !r.log.state.onlyVote(r.node, peer) {",
		new: "if false {",
	},
	{
		rule: "without its store a node does not know what it runs", file: "watchdog.go",
		old: "if !h.watchdog.hadLog && len(h.groups) == 0 && ",
		new: "if false && ",
	},
	{
		rule: "an old copy of the data is not started", file: "placement.go",
		old: "n := g.older(node); n != nil && node != g.Owner",
		new: "n := g.older(node); n != nil && node == \"\"",
	},
	{
		rule: "what was seen of a copy before it was written alone says nothing", file: "newest.go",
		old:  "lr.whole, lr.unsure = 0, true",
		new:  "_ = lr",
		also: []edit{{"newest.go", "r.Whole >= known.Index", "r.Whole > 0"}},
	},
	{
		core: true, rule: "a cut-off owner lapses", file: "contact.go",
		old: "\tif !h.now.Reached(h.hold) {\n\t\th.wakeIn(",
		new: "\tif true {\n\t\th.wakeIn(",
	},
	{
		rule: "a node that lets go counts with the larger of two clocks (6)", file: "clock.go",
		old: "return t.Boot >= deadline.Boot || t.Raw >= deadline.Raw",
		new: "return t.Boot >= deadline.Boot && t.Raw >= deadline.Raw",
	},
	{
		rule: "grants hold from the own send time, not from receipt (6)", file: "contact.go",
		old: "until := sent.Add(h.replica.grace())",
		new: "until := h.now.Add(h.replica.grace())",
	},
	{
		rule: "G outlives the election of a successor (7, 18, 25)", file: "replica.go",
		old: "g := r.deadtime() + 3*config.Pace(r.conf()) + r.slack()",
		new: "g := r.deadtime() - r.keepalive()",
	},
	{
		rule: "a failure is as old for the next coordinator", file: "news.go",
		old: "c.replica.log.failed(c.now)",
		new: "_ = c.now",
	},
	{
		rule: "elections go by rank (17)", file: "elections.go",
		old: "!r.surelyElapsed(e.heard, r.deadtime()+rank*pace/4)",
		new: "!r.surelyElapsed(e.heard, r.deadtime())",
	},
	{
		rule: "a voter forgets a silent coordinator itself (17)", file: "elections.go",
		old: "if l.follows() {\n\t\tl.forgetLeader()",
		new: "if false {\n\t\tl.forgetLeader()",
	},
	{
		rule: "a node that goes on alone is alone in its new log (19)", file: "alone.go",
		old: "s.Voters, s.Learners, s.Pair, s.Peer = []uint64{id}, nil, 0, peer",
		new: "s.Pair, s.Peer = 0, peer",
	},
	{
		rule: "frequent heartbeats leave an election its time", file: "elections.go",
		old: "pace := config.Pace(r.conf())",
		new: "pace := config.Pace(&config.Cluster{Keepalive: r.keepalive()})",
	},
	{
		rule: "... and a busy machine", file: "replica.go",
		old: "return config.Pace(r.conf()) * 5 / 4",
		new: "return r.keepalive() * 5 / 4",
	},
	{
		core: true, rule: "a failed stop is not a stop", file: "results.go",
		old: "if ev.Outcome == Stopped {\n\t\tlr.state = ResourceStopped",
		new: "if true {\n\t\tlr.state = ResourceStopped",
	},
	{
		rule: "what cannot be killed is not stopped (3)", file: "results.go",
		old: "if ev.Outcome == Unfinished {",
		new: "if ev.Outcome == Unfinished && ev.Action == Stop {",
	},
	{
		rule: "a blocked group starts nowhere", file: "decide.go",
		old: "case p.Node != \"\" && len(g.Blocks) == 0:",
		new: "case p.Node != \"\":",
		also: []edit{
			{"record.go", "g.Index == r.Prev && len(g.Blocks) == 0", "g.Index == r.Prev"},
			{"operate.go", "len(g.Blocks) > 0 || ", ""},
		},
	},
	{
		rule: "another lineage's messages are dropped (22)", file: "core.go",
		old: "if r.log == nil || m.Lineage != r.id.Lineage {",
		new: "if r.log == nil {",
	},
	{
		rule: "in and out are bound to boot and daemon start (5)", file: "state.go",
		old: "return n != nil && n.In && n.Boot == boot && n.Start == start",
		new: "return n != nil && n.In",
	},
	{
		rule: "an order is acknowledged when it is committed", file: "orders.go",
		old: "\t\t\tif res := c.lead.accept(w.order); res != nil {\n\t\t\t\tc.reply(id, *res)\n\t\t\t}",
		new: "\t\t\tif res := c.lead.accept(w.order); res != nil {\n\t\t\t\tc.reply(id, *res)\n\t\t\t} else {\n\t\t\t\tc.reply(id, OrderResult{Index: c.replica.log.last()})\n\t\t\t}",
	},
	{
		core: true, rule: "a start needs an echo that names the newest grant (23)", file: "operate.go",
		old: "if lg.permitIndex == g.Index && lg.permitted.Boot >= lg.askedAt.Boot {",
		new: "if g != nil {",
	},
	{
		rule: "that echo names the grant acted on (23)", file: "operate.go",
		old: "lg.permitIndex == g.Index && ",
		new: "g != nil && ",
	},
	{
		rule: "a start carries a deadline (12)", file: "operate.go",
		old: "op.Before = h.hold",
		new: "op.Before = h.hold.Add(1 << 42)",
	},
	{
		rule: "what was queued while not scheduled is dropped (6)", file: "core.go",
		old: "if now.Longest(c.last) > c.replica.gap() {",
		new: "if false {",
	},
	{
		rule: "entries are stored before they are answered", file: "raft.go",
		old: "\t\tl.ready = &rd\n\t\tl.seq = r.disk.store(st)\n",
		new: "\t\tr.disk.store(st)\n\t\tr.finish(&rd)\n",
	},
	{
		rule: "a node that goes on alone takes its whole log as committed (8)", file: "raft.go",
		old: "for _, e := range entries {\n\t\tswitch {",
		new: "for _, e := range entries[:0] {\n\t\tswitch {",
	},
	{
		rule: "resources start in order", file: "operate.go",
		old: "\tfor i, lr := range lg.resources {\n\t\tswitch lr.state {\n\t\tcase ResourceRunning:\n\t\t\tcontinue",
		new: "\tfor i := len(lg.resources) - 1; i >= 0; i-- {\n\t\tlr := lg.resources[i]\n\t\tswitch lr.state {\n\t\tcase ResourceRunning:\n\t\t\tcontinue",
	},
	{
		rule: "a leaving node stops everything before its goodbye", file: "joining.go",
		old: "if !c.runsNothing(node) || c.changing() {",
		new: "if c.changing() {",
	},

	// Fencing.
	{
		core: true, rule: "fencing: a silent owner has to be off", file: "grant.go",
		old: "return false, false\n}",
		new: "return true, false\n}",
	},
	{
		core: true, rule: "failed fencing is no success", file: "fencing.go",
		old: "Prev: job.Index, Off: res.Off, Why",
		new: "Prev: job.Index, Off: true, Why",
	},
	{
		rule: "of two nodes too: failed fencing is no success", file: "fence_race.go",
		old: "\tif !ev.Off {\n\t\tfr.tries++",
		new: "\tif false {\n\t\tfr.tries++",
	},
	{
		rule: "a result counts for the boot that was meant (5)", file: "fencing_state.go",
		old: "\tif !ns.mayLive(r.Boot) || r.Prev != 0 && (ns.Fencing == nil || ns.Fencing.Index != r.Prev) {",
		new: "\tif ns == nil || !r.Off && ns.Fencing == nil {",
		also: []edit{
			{"fencing_state.go", "\tns.Fencing, ns.Watchdog, ns.Thaw, ns.Unaware, ns.Budget = nil, 0, 0, 0, 0\n}", "\tns.Watchdog, ns.Thaw, ns.Unaware, ns.Budget = 0, 0, 0, 0\n}"},
		},
	},
	{
		rule: "a node that answers is not fenced (15)", file: "fencing.go",
		old: "\tif node != c.node && c.isSilent(node) {\n\t\treturn c.toFence",
		new: "\tif node != c.node {\n\t\treturn c.toFence",
		also: []edit{
			{"grant.go", "> 0) && node != c.node && c.isSilent(node) {", "> 0) && node != c.node {"},
			{"fencing.go", "} else if !job.Live && node != c.node && !c.isSilent(node) && !c.begun(job) {", "} else if false {"},
			{"fencing.go", "|| !ns.Fencing.Live && (target == c.node || !c.isSilent(target)) {", "{"},
		},
	},
	{
		rule: "a failed stop of what requires fencing fences the node", file: "fencing_state.go",
		old: "b.Node == node && b.Fence && !s.frozen(g) && ",
		new: "false && ",
	},
	{
		rule: "a node that was fenced and lives stops everything", file: "executor.go",
		old: "return ns != nil && ns.FencedBoot != \"\" && ns.FencedBoot == h.opts.Boot",
		new: "return ns == nil",
	},
	{
		rule: "of two nodes one fences later than the other (13)", file: "fence_race.go",
		old: "return factor * unit",
		new: "return 0 * factor * unit",
	},
	{
		rule: "a pause in the delay restarts it (13)", file: "replica.go",
		old: "r.race.since, r.race.tries = Instant{}, 0",
		new: "",
	},
	{
		rule: "the intent is stored before fencing (21)", file: "fence_race.go",
		old: "\tif !fr.stored {\n",
		new: "\tif r.opts.Stored.Intent = (Intent{Target: peer, TargetBoot: ns.Boot, Boot: r.opts.Boot}); false {\n",
	},
	{
		rule: "a node that boots alone as one of two does not fence (8)", file: "fence_race.go",
		old: "case r.bootAlone() == config.BootFence:",
		new: "case true:",
	},
	{
		rule: "the fork puts out the fenced peer", file: "alone.go",
		old: "if ps := s.node(peer); off && ps.mayLive(ps.Boot) {",
		new: "if ps := s.node(peer); false && ps.mayLive(ps.Boot) {",
	},
	{
		rule: "of two in a fence race nothing moves by silence (24)", file: "grant.go",
		old:  "if c.replica.ruling().TwoFence() {\n\t\treturn config.RequiresFencing",
		new:  "if false {\n\t\treturn config.RequiresFencing",
		also: []edit{{"decide.go", "|| c.isDeaf() || c.saidBye {", "|| c.saidBye {"}},
	},
	{
		rule: "what requires fencing runs on at the lapse (7)", file: "lifetime.go",
		old: "case g.Requires == config.RequiresFencing, cfg.TwoFence()",
		new: "case cfg.TwoFence()",
	},
	{
		rule: "of two in a fence race everything runs on at the lapse (24)", file: "lifetime.go",
		old: "case g.Requires == config.RequiresFencing, cfg.TwoFence():",
		new: "case g.Requires == config.RequiresFencing:",
	},

	// Watchdog.
	{
		rule: "surely lapsed includes the watchdog's timeout (1)", file: "grant.go",
		old: "w, budget = ns.Watchdog, c.log.state.stopBudget(node)",
		new: "w, budget = 0, c.log.state.stopBudget(node)",
	},
	{
		core: true, rule: "the watchdog is fed no longer than lapse and stop (1)", file: "watchdog.go",
		old: "\treturn h.hold.Add(budget)\n",
		new: "\treturn alive.Add(0 * budget)\n",
	},
	{
		rule: "nothing exclusive starts before the watchdog is in the log", file: "watchdog.go",
		old:  "\tif h.watchdog.timeout > 0 {\n\t\treturn ns == nil || ns.Watchdog != h.watchdog.timeout\n\t}\n\treturn cfg",
		new:  "\tif ns == nil || ns != nil {\n\t\treturn false\n\t}\n\treturn cfg",
		also: []edit{{"facts.go", "if needsWatchdog(&g.Group, node, cfg) && p.Watchdog == 0 &&", "if false &&"}},
	},
	{
		rule: "a node fenced by its watchdog must have been reset", file: "fencing.go",
		old: "return c.surelyElapsed(c.lastRenewal(node), c.replica.grace()+c.log.state.stopBudget(node)+ns.Watchdog)",
		new: "return c.surelyElapsed(c.lastRenewal(node), c.replica.deadtime())",
	},
	{
		rule: "an armed watchdog keeps its rules without [watchdog] (1)", file: "watchdog.go",
		old: "\treturn !g.AddressesOnly() && (exclusive || strict || fencesNode)",
		new: "\treturn cfg.Watchdog.On() && !g.AddressesOnly() && (exclusive || strict || fencesNode)",
		also: []edit{
			{"watchdog.go", "inForce config.Requires, fencesNode bool) bool {", "inForce config.Requires, fencesNode bool, cfg *config.Cluster) bool {"},
			{"watchdog.go", "inForce, fencesNode) ||", "inForce, fencesNode, cfg) ||"},
		},
	},
	{
		rule: "a watchdog that fences guards all but addresses (1)", file: "watchdog.go",
		old: "(exclusive || strict || fencesNode)",
		new: "(exclusive || strict)",
	},
	{
		rule: "no reset is assumed of a node that may not know of it (11)", file: "fencing.go",
		old: "ns.Unaware > 0 || ",
		new: "",
	},
	{
		rule: "no reset is assumed of a node that may have something untouched (9)", file: "fencing.go",
		old: " || c.log.state.keepsUntouched(node) {",
		new: " {",
	},

	{
		rule: "an owner without the watchdog it needs now gives up what stopped (11)", file: "facts.go",
		old: "== config.WatchdogRequired && !runs {",
		new: "== config.WatchdogRequired && !runs && node != g.Owner {",
	},

	// Who runs nothing.
	{
		rule: "a daemon that died before it was taken in has started nothing (20)", file: "presence.go",
		old: "return p.boot != ns.FencedBoot && c.isSilent(node)",
		new: "return p.boot != ns.Boot && c.isSilent(node)",
	},
	{
		rule: "a node that has never been part of the cluster runs nothing of it", file: "presence.go",
		old: "return configured && n.Votes == 0 && ns.RaftID == 0 && c.isSilent(node)",
		new: "return configured && n.Votes < 0",
	},
	{
		rule: "an operator vouches for a node that was fenced and lived (5)", file: "presence.go",
		old: "p.out, p.lives = true, false",
		new: "p.out = true",
	},

	// Maintenance, ping hosts, configurations.
	{
		rule: "silence never counts in maintenance (9)", file: "grant.go",
		old:  "!c.isSilent(node) || c.log.state.frozen(g) || ns != nil && (ns.Maintenance || ns.Thaw > 0) {",
		new:  "ns == nil || !c.isSilent(node) {",
		also: []edit{{"decide.go", "if c.pending(aboutGroup(name)) || c.log.state.frozen(g) {", "if c.pending(aboutGroup(name)) {"}},
	},
	{
		rule: "... until the node knows that it is over (9)", file: "grant.go",
		old: "ns != nil && (ns.Maintenance || ns.Thaw > 0) {",
		new: "ns != nil && ns.Maintenance {",
	},
	{
		core: true, rule: "what is in maintenance does not lapse (9)", file: "lifetime.go",
		old:  "\tif untouched, _ := h.untouched(lg); untouched {\n\t\treturn true\n\t}\n\tif h.survivedFencing()",
		new:  "\tif h.survivedFencing()",
		also: []edit{{"lifetime.go", "if lg.policy.untouched || lg.policy.outlives &&", "if lg.policy.outlives &&"}, {"operate.go", "\tif untouched {\n\t\tlg.awaitsPermit = false", "\tif untouched && !lg.lapsed {\n\t\tlg.awaitsPermit = false"}},
	},
	{
		rule: "addresses in maintenance outlive the daemon", file: "lifetime.go",
		old:  "\t\t\twant = LifetimeForever\n",
		new:  "\t\t\twant = LifetimeHold\n",
		also: []edit{{"report.go", "lg.lifetime == LifetimeForever && lg.lifetimeSet", "true"}},
	},
	{
		rule: "a maintenance survives the daemon (9)", file: "news.go",
		old: "c.replica.disk.after(Store{HardState: c.replica.log.hard()}, func() {})\n\t\t}\n\t\tc.orderApplied",
		new: "}\n\t\tc.orderApplied",
	},
	{
		rule: "ping hosts gate taking (14)", file: "facts.go",
		old: "if len(cfg.Ping) > 0 && p.NoPing && !c.pingHostsDown() {",
		new: "if false {",
	},
	{
		rule: "a node leaves only stopped, gone or fenced (11)", file: "configuration.go",
		old: "if ns.In && !c.runsNothing(name) {",
		new: "if false {",
	},
	{
		rule: "requires is the value stored with the grant (11)", file: "group.go",
		old: "return g.Requires\n}",
		new: "return g.Group.Requires\n}",
	},
	{
		rule: "a new grant has the value of requires that is configured (11)", file: "grant.go",
		old: "Requires: g.Group.Requires, Uncontested",
		new: "Requires: g.Requires, Uncontested",
	},
	{
		rule: "a file that was edited by hand is not written over", file: "configuration.go",
		old: "c.replica.digest != s.Digest && slices.Contains(s.Digests, c.replica.digest) && !goingBack {",
		new: "c.replica.digest != s.Digest && !goingBack {",
	},
	{
		rule: "a file that a reload goes back to is not written over", file: "configuration.go",
		old: " && !goingBack {",
		new: " && (!goingBack || true) {",
	},
	{
		rule: "orders that would take it from there are refused", file: "accept.go",
		old: "why != \"\" && !o.Force {",
		new: "why != \"\" && false {",
	},
	{
		rule: "what has waited for the disk is decided when it is done", file: "log.go",
		old: "r.stale = true",
		new: "",
	},
	{
		rule: "the intent stays while fencing by the log needs it (21)", file: "fence_race.go",
		old: "if r.up.fenceCallFor(fr.intent.Target) != nil {",
		new: "if false {",
	},
	{
		rule: "data that is not whole is not started", file: "placement.go",
		old: "why != \"\" && node != g.Owner {",
		new: "why != \"\" && false {",
	},
	{
		rule: "the best copy of the data is started", file: "placement.go",
		old: "by.standing(node).Rank < by.standing(best).Rank",
		new: "false",
	},
	{
		rule: "an order whose history is given up is not acknowledged", file: "news.go",
		old: "w.sent, w.stored = Instant{}, 0",
		new: "w.sent = Instant{}",
	},
	{
		rule: "a node that has left the configuration is asked for nothing (11)", file: "record.go",
		old: "\t\t\t\tg.Ran = slices.DeleteFunc(g.Ran, gone)\n",
		new: "",
	},
	{
		rule: "only an address moves for a complaint", file: "report.go",
		old: "rep.Soft || lr.def.Address",
		new: "true",
	},
	{
		rule: "a complaint about an interface outlives the stop", file: "operate.go",
		old: "if a != Stop {\n\t\tlr.soft",
		new: "if true {\n\t\tlr.soft",
	},
	{
		rule: "a voter goes only when the two that stay are there (11)", file: "configuration.go",
		old: "len(s.Voters) > 1 && c.leavesTwoInContact(ns.RaftID) {",
		new: "len(s.Voters) > 1 {",
	},
	{
		rule: "one of two goes on alone only when both know that they are two (11)", file: "alone.go",
		old: "if s.Pair >= l.applied && !off {",
		new: "if false {",
	},
	{
		rule: "who votes is not changed while the other may be alone too (22)", file: "accept.go",
		old: "peer != \"\" && !slices.Equal(s.Config.Voters(), o.Config.Voters())",
		new: "peer != \"\" && false",
	},
	{
		rule: "... nor by a configuration that was on its way (22)", file: "configuration.go",
		old: "!c.pending(aboutConfig) && c.log.mayBeAloneToo(c.node) == \"\" {",
		new: "!c.pending(aboutConfig) {",
	},
	{
		rule: "a node that was away is told who the nodes are now", file: "members.go",
		old: "r.introduced = introduction{m.Lineage, i.Index, i.Nodes}",
		new: "_ = i",
	},
	{
		rule: "a coordinator that has said its Bye gives its vote (11)", file: "elections.go",
		old: "if r.lead != nil && r.lead.saidBye {",
		new: "if false {",
	},
	{
		rule: "a node that is no longer configured decides where nobody else can (11)", file: "elections.go",
		old: " && !r.surelyElapsed(r.elect.heard, 3*r.deadtime()) {",
		new: " {",
	},
	{
		rule: "... whatever the policy is by then (22)", file: "alone.go",
		old: "\tif !l.alone() {\n\t\treturn \"\"",
		new: "\tif !l.alone() || l.state.Config.TwoNode != config.Takeover {\n\t\treturn \"\"",
	},
	{
		rule: "a node that went on alone gives way to a majority of the same origin (22)", file: "lineage.go",
		old: "return r.id.Parent != \"\" && m.Parent == r.id.Parent || l.Origin != \"\" && l.Origin == s.origin()",
		new: "return false",
	},
	{
		rule: "a vote is taken only after a while (28)", file: "losses.go",
		old: "c.surelyElapsed(since, lostFor)",
		new: "c.surelyElapsed(since, time.Millisecond)",
	},
	{
		rule: "two are left only where their file would be accepted (28)", file: "losses.go",
		old: "p.as, p.why = s.Config.Pair(nodes[0], nodes[1])",
		new: "p.as, _ = s.Config.Pair(nodes[0], nodes[1])",
	},
	{
		rule: "a third votes again only where there is no majority on the other side (28)", file: "losses.go",
		old: "return peer == \"\" || ",
		new: "return true || ",
	},
	{
		rule: "the last two get no configuration that would part them (28)", file: "accept.go",
		old: "if why := c.partsPair(o.Config); why != \"\" {",
		new: "if why := c.partsPair(o.Config); false {",
	},
	{
		rule: "what two have confirmed outlives what one has decided alone (28)", file: "heal.go",
		old: "forks > 0 && h.Forks > 0 && forks != h.Forks {",
		new: "false {",
	},
	{
		rule: "one of the last two of more waits when it has booted (28)", file: "losses.go",
		old: "\t\treturn config.BootWait\n",
		new: "",
	},
	{
		rule: "a node that was away follows those that went on (28)", file: "heal.go",
		old: "len(r.log.state.Voters) > 1 && !h.Heir",
		new: "len(r.log.state.Voters) > 1",
	},
	{
		rule: "... and whoever lives of the two knows that they are two (28)", file: "losses.go",
		old: "if left := s.remainingVoters(); !slices.Contains(left, node) {",
		new: "if left := s.remainingVoters(); false {",
	},
	{
		rule: "a daemon goes by the newest file it has had", file: "configuration.go",
		old: "c.replica.digest, c.replica.file = s.Digest, s.Config",
		new: "c.replica.digest = s.Digest",
	},
	{
		rule: "a coordinator without a vote of its own hands over (11)", file: "configuration.go",
		old: "(len(s.Voters) > 1 || !s.isVoter(c.log.id))",
		new: "len(s.Voters) > 1",
	},
	{
		rule: "a beat that the Bye has overtaken gets no promise", file: "following.go",
		old: "if late && f.bye {",
		new: "if false {",
	},
	{
		rule: "a winner that a rival unseats tries again at once", file: "elections.go",
		old: "if r.lead.active || r.log.term() == r.lead.term {",
		new: "if true {",
	},
	{
		rule: "after its Bye a coordinator decides nothing (16)", file: "decide.go",
		old: "c.isDeaf() || c.saidBye {",
		new: "c.isDeaf() {",
	},
	{
		rule: "the last of two can say that the retired one is off (11)", file: "orders.go",
		old: "case c.replica.log.retiring(c.node, node):",
		new: "case false:",
	},
	{
		rule: "what is ordered of a server outlives a configuration that keeps it", file: "configuration.go",
		old: "\ts.forgetServers()\n",
		new: "\ts.Servers = nil\n",
	},
	{
		rule: "a coordinator that hears again is not deposed for the silence before", file: "peers.go",
		old: "\t\tc.hearsAgain()\n",
		new: "",
	},
	{
		rule: "nobody waits for the word of a node that was removed", file: "record.go",
		old: "\t\t\t\tg.Group.Nodes = slices.DeleteFunc(slices.Clone(g.Group.Nodes), gone)\n",
		new: "",
	},
	{
		rule: "a snapshot that a deaf coordinator could not send is sent later", file: "peers.go",
		old: "if c.deaf && !c.saidBye && !c.isDeaf() {",
		new: "if c.deaf {",
		also: []edit{
			{"beats.go", "\tc.deaf = false\n\tc.vouch()", "\tc.deaf = c.isDeaf()\n\tc.vouch()"},
			{"raft.go", "r.log.raw.ReportSnapshot(m.GetTo(), raft.SnapshotFailure)", ""},
		},
	},
	{
		rule: "what an owner has of an earlier definition is asked for after a restart (11)", file: "local.go",
		old: "if !g.grantedTo(h.node) {",
		new: "if g.Owner != h.node {",
	},
	{
		rule: "what has no usable status runs on under the next daemon", file: "results.go",
		old: "case Running, Soft, Unmonitored:",
		new: "case Running, Soft:",
	},
	{
		rule: "... and is not monitored there either", file: "results.go",
		old: "ev.Reason, ev.Outcome == Unmonitored, false",
		new: "ev.Reason, ev.Outcome == Unmonitored && ev.Action == Start, false",
	},
	{
		rule: "an operator who has cleaned up is believed", file: "operate.go",
		old: "op.Cleaned = lr.cleaned",
		new: "op.Cleaned = false",
	},
	{
		rule: "fencing is required as soon as it is configured (11)", file: "group.go",
		old: "if g.Index == 0 || g.Requires == config.RequiresNothing && g.Group.Requires == config.RequiresFencing {",
		new: "if g.Index == 0 {",
	},
	{
		rule: "what is stopped only to be started again is not taken (14)", file: "facts.go",
		old: "node == g.Owner || g.Restart && node == g.Last {",
		new: "node == g.Owner {",
	},
	{
		rule: "fencing by order says nothing of the peer's next boot (5)", file: "fence_race.go",
		old: "call.done && call.result.Off && !fr.bootedSince(peer)",
		new: "call.done && call.result.Off",
	},
	{
		rule: "the intent stays until the result of fencing is in the log (21)", file: "fence_race.go",
		old: "if r.up.fenceCallFor(fr.intent.Target) != nil {",
		new: "if job := r.up.fenceCallFor(fr.intent.Target); job != nil && !job.done {",
	},
	{
		rule: "nothing waits for a node that counts as fenced and lives (5)", file: "presence.go",
		old: "case p != nil && ns != nil && ns.FencedBoot != \"\" && p.boot == ns.FencedBoot:",
		new: "case false:",
	},
	{
		rule: "... nor for itself, if it comes to decide (5)", file: "presence.go",
		old: "case c.leaving, c.own.survivedFencing():",
		new: "case c.leaving:",
	},
	{
		rule: "a node that was off and meets nobody presumes that its copies are old", file: "alone.go",
		old: "s.presumeNewest(l.last()+1, peer)",
		new: "_ = l",
	},
	{
		rule: "a node that has heard another history decide does not decide by its own (22)", file: "heal.go",
		old: "if !r.active() && r.log.soleVoter() {",
		new: "if false {",
	},
	{
		rule: "a log that was laid aside can decide again (14)", file: "news.go",
		old: "\tif c.replica.log.firstOwnApplied(c.lead.term) {\n\t\tc.activate()",
		new: "\tif c.replica.log.firstOwnApplied(c.lead.term) {\n\t\t",
	},
	{
		rule: "a log is laid aside until another is stored (14)", file: "hello.go",
		old: "r.openLog(&Stored{Identity: r.id})",
		new: "r.laid = nil\n\tr.openLog(&Stored{Identity: r.id})",
	},
	{
		rule: "a node that came back without a vote may miss decisions (22)", file: "alone.go",
		old: "s.node(r.node).Boot != r.opts.Boot || !r.upToDate()",
		new: "s.node(r.node).Boot != r.opts.Boot",
	},
	{
		rule: "the word that a node is off is answered when it is stored (10)", file: "orders.go",
		old: "c.replica.disk.after(Store{}, func() {",
		new: "func(_ Store, then func()) { then() }(Store{}, func() {",
	},
	{
		rule: "what a node may still run it asks for, though it is no longer to run it (11)", file: "local.go",
		old: "!slices.Contains(g.Group.Nodes, h.node) && !g.mayRunOn(h.node)",
		new: "!slices.Contains(g.Group.Nodes, h.node) && g.Owner != h.node",
	},
	{
		rule: "a failed stop of one that is taken out is heard of (11)", file: "failures.go",
		old: "func (c *coordinator) decideFailures(name string, g *groupState) {\n\tfor _, n := range c.replica.memberNodes() {",
		new: "func (c *coordinator) decideFailures(name string, g *groupState) {\n\tfor _, n := range c.replica.conf().Nodes {",
	},
	{
		rule: "storage is the same whatever options it has (11)", file: "group.go",
		old: "return slices.Contains(r.Claims, claim)",
		new: "return false",
	},
	{
		rule: "what has left another group's hands is no longer waited for (11)", file: "record.go",
		old: "if r.Uncontested && name != r.Group {",
		new: "if false && name != \"\" {",
	},
	{
		rule: "fencing that failed is tried from another node, whatever asks for it (9)", file: "fencing.go",
		old: "if c.toFence[node] != \"\" {",
		new: "if false {",
	},
	{
		rule: "... but a daemon that has had it does", file: "watchdog.go",
		old: "if !h.watchdog.hadLog && len(h.groups) == 0 && ",
		new: "if (!h.replica.log.hasState()) && len(h.groups) == 0 && ",
	},
	{
		rule: "... nor when it has booted once more (22)", file: "heal.go",
		old: "\t\tr.disk.store(Store{Identity: &id})",
		new: "\t\t_ = id",
	},
	{
		rule: "of two last voters that boot and hear each other one decides (22)", file: "alone.go",
		old:  "r.inSinceBoot() || !rival && !(",
		new:  "r.inSinceBoot() || !(",
		also: []edit{{"alone.go", "\trival := ", "\t_ = "}},
	},
	{
		rule: "a node that has everything that the dead one spoke of goes on (14)", file: "news.go",
		old: "\tc.replica.caughtUp()\n",
		new: "",
	},
	{
		rule: "... and a node that has an empty store even more", file: "formation.go",
		old: "\t\tif n != r.node {\n\t\t\ts.presumeNewest(1, n)",
		new: "\t\tif n != r.node {\n\t\t\t_ = n",
	},
	{
		rule: "... also when an operator says that the other is off", file: "formation.go",
		old: "\t\tif fm.confirmedOff[n] {\n\t\t\ts.presumeNewest(1, n)",
		new: "\t\tif fm.confirmedOff[n] {\n\t\t\t_ = n",
	},
	{
		rule: "another name of its group makes no new copy of an old one", file: "configuration.go",
		old: "\t\t\tg.inherit(copies)\n",
		new: "",
	},
	{
		rule: "a node that waits for the other does not say that it will decide (22)", file: "hello.go",
		old: "r.inSinceBoot() && !r.id.Outdone",
		new: "r.inSinceBoot()",
	},
	{
		rule: "a group leaves a node where something fails that it needs", file: "placement.go",
		old: "\t\tcan[n] = !some\n",
		new: "\t\tcan[n] = true\n",
	},
	{
		rule: "where a check fails everywhere the group stays", file: "placement.go",
		old: "\t\tcan[n] = !some\n",
		new: "\t\tcan[n] = false\n",
	},
	{
		rule: "an owner without a verdict keeps what it runs", file: "placement.go",
		old: "(f.unproved == \"\" || n == g.Owner)",
		new: "f.unproved == \"\"",
	},
	{
		rule: "a service that comes and goes calls nothing back at once (15)", file: "facts.go",
		old: "if at := c.recoveredAt(g, node); at.Boot > since.Boot {",
		new: "if at := c.recoveredAt(g, node); false {",
	},
	{
		rule: "a node that has just begun does not know what was started here before", file: "results.go",
		old: "&& !h.opts.Hold.IsZero() && h.mayHaveStarted(lg, lr) {",
		new: "&& false {",
	},
	{
		rule: "no node is fenced for what never ran there", file: "fencing_state.go",
		old: "\tif !g.mayRunOn(node) || stray {\n\t\treturn fmt",
		new: "\tif false && stray {\n\t\treturn fmt",
	},
	{
		rule: "no node is fenced for what has been stopped there", file: "decide.go",
		old: "\t\tc.decideStopped(name, g)\n",
		new: "",
	},
	{
		rule: "one cause does not fence one node after the other", file: "fencing_state.go",
		old: "if g.FencedNode != \"\" && g.FencedNode != but {",
		new: "if false {",
	},
	{
		rule: "one cause does not fence two nodes at once", file: "fencing.go",
		old: "if live && slices.ContainsFunc(",
		new: "if false && slices.ContainsFunc(",
	},
	{
		rule: "no majority counts on a node that cannot write", file: "fencing.go",
		old: " && c.diskFault(node) == \"\"",
		new: "",
	},
	{
		rule: "no majority counts on a node that is to be fenced", file: "fencing.go",
		old: " && c.log.state.node(node).Fencing == nil",
		new: "",
	},
	{
		rule: "a node resets itself only at the coordinator's word", file: "watchdog.go",
		old: "\treturn ns.Fencing != nil && ns.Fencing.Live\n",
		new: "\t_, block := h.replica.log.state.mustFence(h.node)\n\treturn block != nil || ns.Fencing != nil && ns.Fencing.Live\n",
	},
	{
		rule: "an answer from before the fencing takes no node in", file: "joining.go",
		old: "case p.out && !p.lives && ns.FencedBoot == p.boot:",
		new: "case false:",
	},
	{
		rule: "no node is fenced without whom nobody decides", file: "fencing.go",
		old: "\treturn left > len(s.Voters)/2\n",
		new: "\treturn left > 0\n",
	},
	{
		rule: "what can run nowhere ends no service", file: "decide.go",
		old: "case g.Restart && c.staysAsItWas(name, g) == \"\":\n",
		new: "case g.Restart:\n",
	},
	{
		rule: "a group that is down for failures is tried again", file: "decide.go",
		old: "\tc.decideRetry(name, g, p)\n",
		new: "",
	},
	{
		rule: "... also when it is down because its owner has died", file: "retry.go",
		old: "c.presenceOf(g.Owner) != silent && c.presenceOf(g.Owner) != absent",
		new: "true",
	},
	{
		rule: "what could not be probed is probed when it can be", file: "monitor.go",
		old: "if lr.unprobed && ev.Outcome != Unable {",
		new: "if false {",
	},
	{
		rule: "what a node lacks is looked for again", file: "monitor.go",
		old: "(lr.def.Address || lr.lacks != \"\")",
		new: "lr.def.Address",
	},
	{
		rule: "what was missing before a maintenance and still is does not run", file: "results.go",
		old: "lr.lacks != \"\" || lr.def.Address || ",
		new: "lr.def.Address || ",
	},
	{
		rule: "of an address that is not here the kernel knows, after a restart too", file: "results.go",
		old: "lr.def.Address || !h.started(lg, lr)",
		new: "!h.started(lg, lr)",
	},
	{
		rule: "a start asks whether another machine has the address", file: "grant.go",
		old: "uncontested && c.hadJustNow(name, g)",
		new: "uncontested",
	},
	{
		rule: "... also after an owner that never had it", file: "decide.go",
		old: "p != nil && p.report[name].State == GroupRunning {\n\t\t\tc.timers.released",
		new: "p != nil {\n\t\t\tc.timers.released",
	},
	{
		rule: "... and when it is started again", file: "operate.go",
		old: "g.Handed && lr.grant != g.Index",
		new: "g.Handed",
	},
	{
		rule: "what a node had for an earlier definition says nothing of this one", file: "inspection.go",
		old: "p == nil || p.report[name].Looked != c.log.state.Digest {",
		new: "p == nil {",
	},
	{
		rule: "nothing runs from before a reboot", file: "results.go",
		old: "!g.mayRunOn(h.node) || ns != nil && ns.Boot != h.opts.Boot {",
		new: "!g.mayRunOn(h.node) || ns == nil {",
	},
	{
		rule: "what was started and cannot be asked runs on", file: "results.go",
		old: "lr.state, lr.reason, lr.soft, lr.unprobed = ResourceRunning, \"\", cannotCheck",
		new: "lr.state, lr.reason, lr.soft, lr.unprobed = ResourceFailed, \"\", cannotCheck",
	},
	{
		rule: "a node that cannot store votes for nobody", file: "elections.go",
		old:  "if r.disk.unsaved() {\n\t\treturn false",
		new:  "if false {\n\t\treturn false",
		also: []edit{{"raft.go", "r.disk.unsaved() && promises(m)", "false"}},
	},
	{
		rule: "what could not be stored is not acknowledged", file: "raft.go",
		old: "r.disk.unsaved() && promises(m)",
		new: "false",
	},
	{
		rule: "a node that cannot store learns what is decided", file: "disk.go",
		old: "\trd := l.ready\n\tl.ready, r.disk.ahead = nil, l.seq\n\tr.finish(rd)\n",
		new: "",
	},
	{
		rule: "... also a node that has nothing of the log yet", file: "disk.go",
		old: "l.ready == nil || !l.isFollower()",
		new: "l.ready == nil || l.applied == 0 || !l.isFollower()",
	},
	{
		rule: "a coordinator that cannot write lets others decide", file: "disk.go",
		old: "	if can > len(c.log.state.Voters)/2 {\n		c.note",
		new: "	if false {\n		c.note",
	},
	{
		rule: "a coordinator that cannot write stays where nobody else could", file: "disk.go",
		old: "node != c.node && stays && c.writes(node) && c.log.match(id) >= c.tested",
		new: "node != c.node && stays",
	},
	{
		rule: "a coordinator that cannot write does not count on a node that is leaving", file: "disk.go",
		old: "stays := c.leaving || !c.leavingNode(node)",
		new: "stays := true",
	},
	{
		rule: "a coordinator that cannot write and leaves lets others decide that leave too", file: "disk.go",
		old: "stays := c.leaving || !c.leavingNode(node)",
		new: "stays := !c.leavingNode(node)",
	},
	{
		rule: "a majority that answers keeps a coordinator whose disk is busy", file: "beats.go",
		old: "if c.replica.disk.lags(c.replica.keepalive() / 2) {",
		new: "if false {",
	},
	{
		rule: "an order that nobody can store is refused", file: "accept.go",
		old: "if why := c.undecidable(); why != \"\" {",
		new: "if why := c.undecidable(); false {",
	},
	{
		rule: "a write that hangs is a failed disk", file: "disk.go",
		old: "(d.hangs || d.lags(writeTimeout))",
		new: "d.hangs",
	},
	{
		rule: "a start that comes too late is no failure", file: "results.go",
		old: "\tcase Late:\n\t\tlr.state = ResourceFailed\n\t\tlg.retry = h.now.Add(h.replica.keepalive() / 4)\n",
		new: "",
	},
	{
		rule: "what was concluded about a group ends with a change of it", file: "news.go",
		old: "		c.touchGroup(rec.Group)\n",
		new: "		c.changed, c.stale = true, true\n",
	},
	{
		rule: "an overtaken message is no heartbeat (26)", file: "replica.go",
		old:  "n.start == m.Start && m.Count <= n.count) {",
		new:  "n.start == m.Start && m.Count < 0*n.count) {",
		also: []edit{{"following.go", "if b.Sent.Boot <= max(f.beat.Boot, f.deaf.Boot) {", "if false {"}},
	},
	{
		rule: "a new daemon that answers a recorded beat has not been silent since (26)", file: "peers.go",
		old: "fresh.unheard = p.unheard",
		new: "fresh.unheard = Instant{}",
	},
	{
		rule: "a node that lacks what is decided is not elected (27)", file: "recall.go",
		old: "return end.before(r.knownApplied.Position) && ",
		new: "return false && ",
	},
	{
		rule: "a node without a vote does not hold up elections for ever (27)", file: "recall.go",
		old: "configured && n.Votes == 0 &&",
		new: "configured && n.Votes < 0 &&",
	},
	{
		rule: "a node that has forgotten something does not go on alone (27)", file: "alone.go",
		old: "r.log.state.isVoter(r.log.id) && !r.lacksDecisions() ||",
		new: "r.log.state.isVoter(r.log.id) ||",
	},
	{
		rule: "a coordinator sends again what a node has lost (27)", file: "elections.go",
		old: "if !late && r.log.lostBy(in) {",
		new: "if false {",
	},
	{
		rule: "what was decided without a node that knew better is noticed (27)", file: "elections.go",
		old: "if r.log.contradicts(in) {",
		new: "if false {",
	},
	{
		rule: "a node that lacks something forgets a silent coordinator all the same (27)", file: "elections.go",
		old: "\te := &r.elect\n\tk := r.keepalive()\n",
		new: "\tif r.unelectable(l.end()) {\n\t\treturn\n\t}\n\te := &r.elect\n\tk := r.keepalive()\n",
	},
	{
		rule: "a store from before the other's history gives way, though nobody decides (27)", file: "heal.go",
		old: "case h.Heir && !r.keepsTo(m):",
		new: "case false:",
	},
	{
		rule: "a node that may have a vote and not know it forgets a silent coordinator (15)", file: "elections.go",
		old: "if l.ready == nil && l.follows() && r.surelyElapsed(",
		new: "if false && r.surelyElapsed(",
	},
	{
		rule: "a node that has no vote follows at once the one that went on alone", file: "heal.go",
		old: "r.inContact() && !(h.Heir && r.surelyElapsed(r.elect.heard, r.deadtime()-r.keepalive()))",
		new: "r.inContact()",
	},
	{
		rule: "... which asks it without waiting for the next beat", file: "joining.go",
		old: "c.replica.elect.forked && c.presenceOf(node) == awaited",
		new: "false",
	},
	{
		rule: "... and says what its history comes from", file: "hello.go",
		old: "if r.log == nil && r.id.Lineage != \"\" {",
		new: "if false {",
	},
	{
		rule: "a first state without a decision gives way", file: "heal.go",
		old: "case ofMany && r.undecided():",
		new: "case false:",
	},
	{
		rule: "... and what a deposed coordinator has sent contradicts nothing (27)", file: "raft.go",
		old: "in.GetTerm() >= l.term() && slices",
		new: "slices",
	},
	{
		rule: "a history that was given up stays so (27)", file: "hello.go",
		old: "h.Outlived == r.id.Lineage",
		new: "false",
	},
	{
		rule: "... but not because one without a vote has left it (27)", file: "heal.go",
		old: "if r.log.state.isVoter(r.log.id) {",
		new: "if true {",
	},
	{
		rule: "of two copies the one is kept that served longer", file: "parted.go",
		old: "if g.hasData() && ra.Served != rb.Served &&",
		new: "if false &&",
	},
	{
		rule: "a copy without a carrier does not serve", file: "served.go",
		old: "running && lr.soft == \"\"",
		new: "running",
	},
	{
		rule: "a copy that reaches no ping host does not serve", file: "served.go",
		old: "s.unpinged += ms",
		new: "s.unpinged = 0",
	},
	{
		rule: "ping hosts that neither node reaches say nothing about the copies", file: "served.go",
		old: "min(s.unpinged, other.total-other.unpinged)",
		new: "s.unpinged",
	},
	{
		rule: "the wall clock does not say how long a copy has served", file: "served.go",
		old: "if on != r.node {",
		new: "if on != r.node || wall < report.Since {",
	},
	{
		rule: "a copy that has stopped since the split has still served", file: "served.go",
		old: "!runs && (!two || on != r.node)",
		new: "!runs || !two && false",
	},
	{
		rule: "a group that runs nowhere after a heal keeps the copy that served longer", file: "parted.go",
		old: "moves || idle && there > here {",
		new: "moves {",
	},
	{
		rule: "what only the losing half has written is the newest data", file: "parted.go",
		old: "if idle && there > 0 && here == 0 {",
		new: "if false {",
	},
	{
		rule: "a node that was the last voter once does not decide alone for that (27)", file: "hello.go",
		old: "r.log.soleVoter() && h.Voters > 1 &&",
		new: "false &&",
	},
	{
		rule: "an owner is not fenced for what it has not run since its boot", file: "fencing_state.go",
		old: "b.Node == node && b.Stray",
		new: "false",
	},
	{
		rule: "a node follows its own coordinator into a new history at once", file: "heal.go",
		old: "h.Heir && m.From == r.follow.from",
		new: "false",
	},
	{
		rule: "the end of the log may lie behind a snapshot that is being stored", file: "raft.go",
		old: "snap.GetMetadata().GetIndex() > at {",
		new: "false {",
	},
	{
		rule: "a first state that no other founder takes is given up", file: "formation.go",
		old: "differs != \"\" && !shared",
		new: "false && !shared",
	},
	{
		rule: "a boot clears only the blocks of earlier boots", file: "fencing_state.go",
		old: "b.Boot != boot",
		new: "true",
	},
	{
		rule: "a coordinator that cannot write still sends missing entries", file: "raft.go",
		old: "id == l.id || after.Index >= l.last()",
		new: "true",
	},
	{
		rule: "a recording from another history delays no failover (26)", file: "core.go",
		old: "if !late { // a recording",
		new: "if true { // a recording",
	},
	{
		rule: "fencing is reconsidered when its executor is lost", file: "fencing.go",
		old: "|| job.Live && !c.isSilent(node)",
		new: "",
	},
	{
		rule: "a spared node is fenced when it falls silent", file: "decide.go",
		old: "c.fenceSilentBlockers(name, g)",
		new: "",
	},
	{
		rule: "two first states do not wait for each other", file: "formation.go",
		old: "other && f.hello.Index == 0",
		new: "other",
	},
	{
		rule: "a node takes no first state that was made without it", file: "formation.go",
		old: "s.Nodes[r.node].RaftID == 0",
		new: "false",
	},
}
