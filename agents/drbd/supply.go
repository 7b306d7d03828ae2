package drbd

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
)

// A Primary that loses its peer must acknowledge no write before the cluster has recorded that. If the resource's file does
// not provide for this, Haven changes the settings in the kernel: the fencing policy with drbdsetup, and the handler with the
// module parameter usermode_helper. A private drbd.conf would not do, because the kernel's drbdadm reads only /etc.

// The fencing policies that matter here.
const (
	noFencing    = "dont-care"
	freezeWrites = "resource-and-stonith"
)

// hasOwnHandler reports whether the file has a fence-peer handler that is neither Haven's nor that of another cluster manager.
func (r *ConfResource) hasOwnHandler() bool {
	return r.fencePeerHandler() != "" && !asksHaven(r) && r.foreignManager() == ""
}

// foreignManager returns the cluster manager that the fence-peer handler asks, if that is not Haven.
func (r *ConfResource) foreignManager() string {
	for _, other := range []struct{ program, manager string }{
		{"crm-fence-peer", "Pacemaker"},
		{"drbd-peer-outdater", "Heartbeat's dopd"},
		{"rhcs_fence", "the Red Hat cluster"},
		{"obliterate-peer", "the Red Hat cluster"},
		{"stonith_admin", "Pacemaker"},
	} {
		if strings.Contains(r.fencePeerHandler(), other.program) {
			return other.manager
		}
	}
	return ""
}

// hasHavensFencing reports whether the file needs neither a policy nor a handler from Haven.
func (r *ConfResource) hasHavensFencing() bool { return r.Fencing() == freezeWrites && asksHaven(r) }

// replicas returns the number of hosts that have a disk.
func (r *ConfResource) replicas() (count int) {
	for _, s := range r.body {
		isDiskless := slices.Contains(arguments(s.block, "disk"), "none")
		if (s.word(0) == "on" || s.word(0) == "floating") && !isDiskless {
			count++
		}
	}
	return count
}

// checkProtectable returns why no policy and no handler can protect the writes to a resource.
func (r *ConfResource) checkProtectable() error {
	if protocol := r.option("net", "protocol"); protocol == "A" || protocol == "B" {
		return diag.Errorf("protocol %s acknowledges a write before the peer has it on disk; set protocol C", diag.Own(protocol))
	}
	if len(r.Hosts) > 2 {
		return diag.Errorf("it has %d hosts, but Haven supports only two; remove the others from drbd.conf", len(r.Hosts))
	}
	return nil
}

// NeedsProtection reports whether Haven supplies the policy and the handler on a node, for the resources of a group: the group
// requires quorum or fencing, and can fail over.
func NeedsProtection(g *config.Group, node string) bool {
	return g.Requires != config.RequiresNothing && len(g.Nodes) > 1 && slices.Contains(g.Nodes, node)
}

func needsProtection(kept *agents.KeptCopy) bool { return NeedsProtection(kept.Definition, kept.Node) }

// peerNode returns the node that has the other replica.
func peerNode(conf *Conf, r *ConfResource, host string, kept *agents.KeptCopy) (string, error) {
	if node := r.NodeOf(kept.Cluster, conf.peer(r.Name, host)); slices.Contains(kept.Peers, node) {
		return node, nil
	}
	if len(kept.Peers) == 1 {
		return kept.Peers[0], nil // no other node can be promoted
	}
	return "", diag.New("its other host matches no node of the group by name or address; limit the group with nodes = […]")
}

// setting is an option in the kernel that Haven may change.
type setting struct {
	command []string // the arguments of drbdsetup that select the object
	option  string
	active  string
	file    string // the value according to the file
	wanted  string
}

func (s setting) arguments(value string) []string {
	return append(slices.Clone(s.command), "--"+s.option+"="+value)
}

// settingsOf returns the settings of a resource that is up, as drbdsetup shows it. The fencing policy belongs to each
// attached volume in DRBD 8, and to the connection in DRBD 9.
func settingsOf(active, file *ConfResource) (all []setting) {
	policy := func(block []statement, command ...string) {
		value := noFencing
		for _, s := range findAll(block, "fencing") {
			value = s.word(1)
		}
		all = append(all, setting{command: command, option: "fencing", active: value, file: file.Fencing(), wanted: freezeWrites})
	}
	connections := findAll(active.body, "connection")
	for _, c := range connections {
		policy(c.block, "net-options", active.Name, findOption(c.block, "_peer_node_id"))
	}
	isVersion9 := len(connections) > 0 || len(findAll(active.body, "node-id")) > 0
	for _, volume := range findAll(active.body, "volume") {
		_, minors := parseDevices(volume.block)
		if !isVersion9 && len(minors) == 1 && len(arguments(volume.block, "meta-disk")) > 0 {
			policy(volume.block, "disk-options", strconv.Itoa(minors[0]))
		}
	}

	// Without this option, a Primary whose disk has failed gives its clients errors while the peer is unreachable.
	const onNoData = "on-no-data-accessible"
	inFile := file.option("options", onNoData)
	return append(all, setting{
		command: []string{"resource-options", active.Name}, option: onNoData,
		active: cmp.Or(active.option("options", onNoData), "io-error"), file: cmp.Or(inFile, "io-error"), wanted: cmp.Or(inFile, "suspend-io"),
	})
}

var errNoSocket = diag.New("the fence-peer handler could not reach havend, which does not listen on " + DaemonSocket)

// supplier puts Haven's settings into force, and takes them back.
type supplier struct {
	kernel  *Kernel
	ledger  *ledger
	handler *handlerProgram
	isGuest bool  // see Agent.RunDir
	active  *Conf // nil until it is needed
}

// supply makes the Primary of a resource freeze its writes, and ask Haven, when it loses its peer. It does nothing for a
// resource that is down.
func (s *supplier) supply(ctx context.Context, conf *Conf, file *ConfResource, kept *agents.KeptCopy) error {
	switch {
	case s.isGuest && file.hasHavensFencing():
		return nil
	case s.isGuest:
		return errNoSocket
	case s.active == nil:
		var err error
		if s.active, err = s.kernel.activeConf(ctx); err != nil {
			return err
		}
	}
	active, isUp := s.active.Resource(file.Name)
	if !isUp {
		return nil
	}
	settings := settingsOf(&active, file)
	entry := suppliedResource{Name: file.Name, Policy: file.Fencing(), OwnPolicy: noFencing}
	for _, x := range settings {
		if x.file != x.wanted {
			entry.Undo = append(entry.Undo, x.arguments(x.file))
		}
	}
	if !file.hasHavensFencing() {
		if err := s.prepareHandler(ctx, conf, file, kept, &entry); err != nil {
			return err
		}
	}

	// The handler comes first, because a policy without it would freeze the writes for ever.
	if entry.Peer == "" && len(entry.Undo) == 0 {
		s.ledger.remove(file.Name)
	} else {
		s.ledger.put(entry)
	}
	if err := s.kernel.commit(s.ledger); err != nil && !file.hasHavensFencing() {
		return err
	}
	for _, x := range settings {
		if x.active == x.wanted {
			continue
		}
		if _, err := s.kernel.run(ctx, false, "drbdsetup", x.arguments(x.wanted)...); err != nil {
			return err
		}
		kept.Log.Info("changed a setting of DRBD in the kernel", "resource", file.Name, "option", x.option, "value", x.wanted)
	}
	return nil
}

// prepareHandler finds what the helper needs to ask Haven about a resource.
func (s *supplier) prepareHandler(ctx context.Context, conf *Conf, file *ConfResource, kept *agents.KeptCopy, entry *suppliedResource) (err error) {
	if _, err := os.Stat(s.kernel.path(DaemonSocket)); err != nil {
		return errNoSocket
	}
	if entry.Peer, err = peerNode(conf, file, s.kernel.hostname(), kept); err != nil {
		return err
	}
	if file.hasOwnHandler() {
		entry.OwnPolicy = entry.Policy
	}
	if *s.handler, err = s.kernel.findHandler(ctx, *s.handler); err != nil {
		return err
	}
	s.ledger.Haven = s.handler.path
	return nil
}

// withdraw restores the settings of a resource's file. A handler that is waiting learns by itself that the resource is no
// longer managed.
func (s *supplier) withdraw(ctx context.Context, name string) error {
	entry := s.ledger.find(name)
	if entry == nil {
		return nil
	}
	for _, arguments := range entry.Undo {
		// The kernel refuses only if the object is gone, and its setting with it.
		_, err := s.kernel.run(ctx, false, "drbdsetup", arguments...)
		if _, refused := errors.AsType[*commandError](err); err != nil && !refused {
			return err
		}
	}
	s.ledger.remove(name)
	return s.kernel.commit(s.ledger)
}
