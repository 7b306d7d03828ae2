package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/consistency"
	"haven/config/haventoml"
	"haven/problem"
)

// apply offers the newest file to the whole cluster, as `haven configure apply`
// does.
func (w *World) apply(n *node, dry bool) *issuedRequest { return w.applyEdit(n, dry, 0, false) }

// applyEdit is apply for an edit of a certain version, as `haven configure set` makes; 0: of any.
// stopped is as in api.Request.
func (w *World) applyEdit(n *node, dry bool, version int, stopped bool) *issuedRequest {
	file := w.file
	digest := file.Digest()
	w.ops.configs[digest] = file
	var missing problem.List
	for _, g := range file.Groups {
		for _, node := range g.Nodes {
			if text := w.byName[node].missingDependency(&g); dry && text != "" {
				missing = append(missing, agents.Lack(g.Name, node, text))
			}
		}
	}
	return w.request(n, api.Request{
		Verb:                api.RequestConfig,
		Config:              &file,
		Digest:              digest,
		Source:              sourceOf(digest),
		Origin:              n.name,
		Base:                n.daemon.configured,
		BaseVersion:         version,
		Stopped:             stopped,
		Force:               true,
		DryRun:              dry,
		MissingDependencies: missing,
	})
}

// setPolicy sets a key of [quorum] or [watchdog]. These may change while the
// cluster runs.
func (w *World) setPolicy(c *config.Cluster, key, value string) (err error) {
	switch key {
	case "two_node":
		c.TwoNode = config.TwoNode(value)
		if c.TwoNode != config.Takeover && c.TwoNode != config.TwoNodeFence {
			return fmt.Errorf("two_node is takeover or fence")
		}
	case "boot_alone":
		c.BootAlone = config.BootAlone(value)
		return nil
	case "fence_delay":
		c.FenceDelay, err = time.ParseDuration(value)
	case "watchdog":
		mode, times, _ := strings.Cut(value, ",")
		timeout, stopTime, _ := strings.Cut(times, ",")
		c.Watchdog = config.Watchdog{}
		if mode != "off" {
			c.Watchdog = config.Watchdog{Device: "/dev/watchdog", Mode: config.WatchdogMode(mode)}
		}
		if timeout != "" {
			c.Watchdog.Timeout, err = time.ParseDuration(timeout)
		}
		if stopTime != "" && err == nil {
			c.Watchdog.StopTime, err = time.ParseDuration(stopTime)
		}
		return err
	default:
		return fmt.Errorf("unknown option")
	}
	w.explicit[key] = true
	return err
}

// alter changes keys of [quorum] or [watchdog] in the operator's file.
func (c *command) alter() error {
	w := c.w
	err := c.options(func(key, value string) error { return w.setPolicy(&w.file, key, value) })
	w.onPolicyChanged()
	return err
}

// unfence takes a fence device out of the operator's file.
func (c *command) unfence() error {
	w := c.w
	name := c.next()
	i := slices.IndexFunc(w.file.Fencing, func(d config.FenceDevice) bool { return d.Name == name })
	if i < 0 {
		return fmt.Errorf("there is no device %q", name)
	}
	w.file.Fencing = slices.Delete(slices.Clone(w.file.Fencing), i, i+1)
	w.onPolicyChanged()
	return nil
}

// onPolicyChanged records a change of quorum, watchdog or fencing in the operator's
// file.
func (w *World) onPolicyChanged() {
	w.applyDefaults()
	w.ops.configs[w.file.Digest()] = w.file
	w.rules.policyChangedAt = w.now
}

// Verify returns what `haven configure verify` finds in the operator's newest file.
func (w *World) Verify() (errs, warnings problem.List) {
	file := w.file
	errs, warnings = haventoml.Validate(&file, config.Nowhere)
	moreErrs, moreWarnings := consistency.DefaultRequires(&file, config.Nowhere)
	return append(errs, moreErrs...), append(warnings, moreWarnings...)
}

// validateFile returns the first error of Verify.
func (w *World) validateFile() error {
	errs, _ := w.Verify()
	if len(errs) > 0 {
		return fmt.Errorf("the file is refused: %s", errs[0].Headline)
	}
	return nil
}

// noteConfiguration tells the rules of a newer configuration in force, before any effect of the step that announces it.
func (n *node) noteConfiguration(effects []protocol.Effect) {
	w := n.w
	for _, effect := range effects {
		e, ok := effect.(protocol.Configured)
		if !ok {
			continue
		}
		file, known := w.ops.configs[e.Digest]
		version := api.VersionOf(e.Versions, e.Digest)
		// After a heal, the coordinator's configuration may have a lower version than the one that was dropped.
		if known && !e.Public && (version > w.rules.inForce.version || n.daemon.status().Coordinator == n.name) {
			w.rules.setInForce(version, e.Digest, &file)
		}
	}
}

// followConfiguration replaces the file of a node if that is an earlier configuration, as the driver does.
func (n *node) followConfiguration(e protocol.Configured) {
	w := n.w
	if e.Public { // n.file stays complete; setCredentials takes its public part
		if n.inNewestFile() && e.Digest == w.file.Public().Digest() {
			n.file = w.file
		}
		return
	}
	file, ok := w.ops.configs[e.Digest]
	if !ok || e.Text != sourceOf(e.Digest) {
		w.violate("contract", "%s has the text %q as configuration %s, which was never offered",
			n.name, e.Text, e.Digest)
		return
	}
	changed := n.daemon.configured != "" && n.daemon.configured != e.Digest
	w.rules.onInForce(n.inForce, &file)
	n.inForce = e.Digest
	n.earlier = slices.Clone(e.Earlier)
	n.daemon.configured = e.Digest
	own := n.file.Digest()
	if own == e.Digest || n.fileBase == "" {
		n.fileBase = own
	}
	keepEdit := own != n.fileBase && !changed
	if !slices.Contains(e.Earlier, own) || own == e.Pending || keepEdit {
		return
	}
	generation := n.daemon.generation
	w.push(w.between(time.Millisecond, 20*time.Millisecond), event{kind: evNodeFunc, node: n, fn: func() {
		if n.runsDaemon(generation) && n.daemon.configured == e.Digest && n.file.Digest() == own {
			n.file = file
			n.fileBase = e.Digest
			w.tracef("%s has the new configuration in its file", n.name)
		}
	}})
}

// lastConfig returns the configuration that the node has last had in force, or else its file. No daemon needs to run.
func (n *node) lastConfig() *config.Cluster {
	if c, ok := n.w.ops.configs[n.inForce]; ok {
		return &c
	}
	return &n.file
}

// bootAlone returns the value of boot_alone that the node must follow. The node's own file decides, unless that file is
// an earlier configuration or has other voters.
func (n *node) bootAlone() config.BootAlone {
	inForce := n.lastConfig()
	if n.file.BootAlone == inForce.BootAlone {
		return inForce.BootAlone // this saves computing a digest
	}
	if slices.Contains(n.earlier, n.file.Digest()) || !slices.Equal(n.file.Voters(), inForce.Voters()) {
		return inForce.BootAlone
	}
	return n.file.BootAlone
}

// anyVoterBootsWith reports whether a voter other than a witness follows one of these values of boot_alone.
func (w *World) anyVoterBootsWith(policies ...config.BootAlone) bool {
	return slices.ContainsFunc(w.votersInForce(), func(n *node) bool {
		return !n.witness && slices.Contains(policies, n.bootAlone())
	})
}

// setMembers sets the peers of the node's membership layer.
func (n *node) setMembers(nodes []config.Node) {
	n.nonMembers = map[string]bool{}
	for name, other := range n.w.byName {
		listed := slices.ContainsFunc(nodes, func(m config.Node) bool { return m.Name == name })
		if other.id != n.id && !listed {
			n.nonMembers[name] = true
		}
	}
}

// knows reports whether the node accepts other as a peer.
func (n *node) knows(other *node) bool { return !n.nonMembers[other.nodeName()] }

// isMember reports whether the node appears in its own file or store, and has not
// been removed from the cluster.
func (n *node) isMember() bool {
	if n.disk.removed {
		return false
	}
	if _, ok := n.file.Node(n.nodeName()); ok {
		return true
	}
	_, err := cluster.New(protocol.Options{Node: n.nodeName(), Stored: n.readStore()}, n.clocks())
	return err == nil
}

// inNewestFile reports whether the node is in the operator's newest file.
func (n *node) inNewestFile() bool {
	return slices.ContainsFunc(n.w.file.Nodes, func(m config.Node) bool { return m.Name == n.nodeName() })
}

// recordCanceledJoins marks the nodes that may have begun to join under a configuration that is now canceled.
// The cluster removes those nodes again, although the operator's file still has them.
func (w *World) recordCanceledJoins(notice api.Notice) {
	canceled := w.ops.configs[notice.Digest]
	for _, n := range w.nodes {
		_, listed := canceled.Node(n.nodeName())
		_, member := w.rules.inForce.config.Node(n.nodeName())
		if listed && !member && n.boots > 0 {
			n.disk.joinCanceled = true
		}
	}
}

// addNode puts a new machine into the operator's file.
func (c *command) addNode() error {
	w := c.w
	name := c.next()
	if _, ok := w.file.Node(name); ok || name == "" {
		return fmt.Errorf("there is a node %q already", name)
	}
	def := config.Node{Name: name, Votes: 1}
	for len(c.words) > 0 {
		switch word := c.next(); word {
		case "witness":
			def.Witness = true
		case "learner":
			def.Votes = 0
		default:
			return fmt.Errorf("a node is a witness or a learner, not %q", word)
		}
	}
	n := w.byName[name]
	if n == nil {
		n = w.newNode(name)
	} else if n.powered {
		return fmt.Errorf("%s was removed and is still on", name)
	} else {
		n.disk = disk{generation: n.disk.generation + 1, lostAt: n.endedAt} // it is reinstalled
	}
	n.witness = def.Witness
	for l := range w.net.links {
		def.Addresses = append(def.Addresses, fmt.Sprintf("10.%d.0.%d", l, n.id+1))
	}
	w.net.grow(w, w.net.links)
	w.file.Nodes = append(slices.Clone(w.file.Nodes), def)
	if len(w.file.Voters()) > 2 && w.file.TwoNode != "" {
		w.explicit["two_node"] = false // as haven join removes the keys for a pair
		w.file.BootAlone = config.BootWait
	}
	w.applyTwoNodeDefault()
	if !def.Witness {
		w.file.Groups = slices.Clone(w.file.Groups)
		for i, g := range w.file.Groups {
			if !w.explicitNodes[g.Name] {
				w.file.Groups[i].Nodes = append(slices.Clone(g.Nodes), name)
				w.rules.onConfigured(&config.Cluster{Groups: w.file.Groups[i : i+1]})
			}
		}
	}
	n.file = w.file
	w.ops.configs[w.file.Digest()] = w.file
	w.rules.policyChangedAt = w.now
	return nil
}

// removeNode takes a node out of the operator's file.
func (c *command) removeNode() error {
	w := c.w
	name := c.next()
	if _, ok := w.file.Node(name); !ok {
		return fmt.Errorf("there is no node %q", name)
	}
	file := w.file
	file.Nodes = slices.DeleteFunc(slices.Clone(file.Nodes), func(n config.Node) bool { return n.Name == name })
	file.Groups = slices.Clone(file.Groups)
	for i, g := range file.Groups {
		at := slices.Index(g.Nodes, name)
		if at < 0 {
			continue
		}
		if len(g.Nodes) == 1 {
			return fmt.Errorf("%s can run nowhere else", g.Name)
		}
		if at < g.Preferred {
			g.Preferred = max(g.Preferred-1, 1)
		}
		g.Nodes = slices.Delete(slices.Clone(g.Nodes), at, at+1)
		file.Groups[i] = g
		w.rules.onConfigured(&config.Cluster{Groups: file.Groups[i : i+1]})
	}
	file.Fencing = slices.Clone(file.Fencing)
	for i := range file.Fencing {
		file.Fencing[i].Targets = slices.DeleteFunc(slices.Clone(file.Fencing[i].Targets), func(t string) bool {
			return t == name
		})
	}
	file.Fencing = slices.DeleteFunc(file.Fencing, func(d config.FenceDevice) bool { return len(d.Targets) == 0 })
	if !slices.ContainsFunc(file.Nodes, func(n config.Node) bool { return !n.Witness }) || len(file.Voters()) == 0 {
		return fmt.Errorf("no voter, or no node that can run groups, would be left")
	}
	w.file = file
	w.applyTwoNodeDefault()
	w.ops.configs[w.file.Digest()] = w.file
	w.rules.policyChangedAt = w.now
	return nil
}

// sourceOf stands for the content of the file with that digest.
func sourceOf(digest string) string { return "file " + digest }

// rename offers a file in which a node has another name. The operator's own file stays as it is, since the
// cluster must refuse this one.
func (c *command) rename() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	name := c.next()
	at, err := c.node()
	if err != nil {
		return err
	}
	if !at.responsive() {
		return fmt.Errorf("the daemon of %s does not run", at.name)
	}

	file := c.w.file
	file.Nodes = slices.Clone(file.Nodes)
	for i := range file.Nodes {
		if file.Nodes[i].Name == n.name {
			file.Nodes[i].Name = name
		}
	}
	digest := file.Digest()
	c.w.ops.configs[digest] = file
	c.w.request(at, api.Request{Verb: api.RequestConfig, Config: &file, Digest: digest, Source: sourceOf(digest),
		Base: at.daemon.configured, Force: true})
	return nil
}
