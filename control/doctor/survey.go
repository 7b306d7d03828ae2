package doctor

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/config/services"
)

// surveyMaxAge is how long a Surveyor keeps the facts that are costly to collect, unless it sees a sign of a change.
const surveyMaxAge = 10 * time.Minute

// surveyAttempts is how many surveys in a row may time out before that is reported. One or two do on a busy machine.
const surveyAttempts = 3

// Surveyor collects again and again what Diagnose knows to break a failover to this node: faults, and facts that must
// be as on the owner. For groups of virtual IPs alone it runs no program, except beside conntrackd. The zero value is
// ready for use. It is not safe for concurrent use.
type Surveyor struct {
	cluster   *config.Cluster
	collected time.Time         // when all facts were last collected
	hasPorts  bool              // a group of this node has a known port
	firewall  [sha256.Size]byte // the fingerprint that ports is valid for
	ports     map[string][]protocol.Fact
	costly    map[string]string          // see imageFacts and nfsSettingFacts
	faults    map[string][]protocol.Fact // see failoverFaults; as costly
	timeouts  int                        // of consecutive surveys
}

// Survey returns the facts by group. m must be a new Machine with a Cluster. If recheck is set, it also renews the facts
// that are costly to collect. ok is false if a program has timed out, so that the previous facts are the best there
// are. If that goes on, the timeout itself is the result: missing evidence must warn.
func (s *Surveyor) Survey(ctx context.Context, m *Machine, recheck bool) (facts map[string][]protocol.Fact, ok bool) {
	hanging := ""
	run := m.Run
	m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
		began := time.Now()
		text, ok := run(ctx, program, args...)
		if !ok && time.Since(began) >= runTimeout {
			hanging = program
		}
		return text, ok
	}

	next := *s
	facts = next.collect(ctx, m, recheck)
	if ctx.Err() != nil {
		return nil, false
	}
	if hanging == "" {
		*s = next
		s.timeouts = 0
		return facts, true
	}
	s.timeouts++
	if s.timeouts < surveyAttempts {
		return nil, false
	}
	return timeoutFacts(m, hanging), true
}

// collect returns the facts by group, and keeps the costly ones.
func (s *Surveyor) collect(ctx context.Context, m *Machine, recheck bool) map[string][]protocol.Fact {
	outdated := m.Cluster != s.cluster || time.Since(s.collected) >= surveyMaxAge
	if outdated {
		hasPorts := func(g *config.Group) bool { return len(services.Endpoints(m.Cluster, g)) > 0 }
		*s = Surveyor{cluster: m.Cluster, collected: time.Now(), hasPorts: slices.ContainsFunc(m.groups(), hasPorts)}
	}
	if s.hasPorts {
		s.updatePorts(ctx, m, recheck)
	}
	if outdated || recheck && len(s.costly) > 0 {
		s.costly = map[string]string{}
		imageFacts(ctx, m, s.costly)
		nfsSettingFacts(ctx, m, s.costly)
	}
	if outdated || recheck && len(s.faults) > 0 {
		s.faults = failoverFaults(ctx, m)
	}
	known := maps.Clone(s.costly)
	exportFacts(m, known)
	storageUnits := m.units(ctx, m.services(true)...)

	facts := map[string][]protocol.Fact{}
	for _, g := range m.groups() {
		all := slices.Concat(s.ports[g.Name], m.unitFacts(g, storageUnits, known), nfsFacts(g, known), hookFacts(g), s.faults[g.Name])
		for _, c := range foreignTargets(ctx, m, g.Resources) {
			all = append(all, protocol.Fact{Name: "iscsi", Unconditional: true, Fault: c.String(), Fix: c.fix})
		}
		if len(all) > 0 {
			facts[g.Name] = all
		}
	}
	return facts
}

// timeoutFacts tells the groups with services that nothing is known about them, because a program hangs.
func timeoutFacts(m *Machine, program string) map[string][]protocol.Fact {
	facts := map[string][]protocol.Fact{}
	isService := func(r config.Resource) bool { return !r.Address }
	for _, g := range m.groups() {
		if slices.ContainsFunc(g.Resources, isService) {
			facts[g.Name] = []protocol.Fact{{
				Name: "survey", Unconditional: true,
				Fault: fmt.Sprintf("%s did not respond within %s, so the node cannot be checked", program, runTimeout),
				Fix:   "find out why " + program + " hangs",
			}}
		}
	}
	return facts
}

// nfsFacts returns the exports and the settings of a group's NFS server.
func nfsFacts(g *config.Group, known map[string]string) (facts []protocol.Fact) {
	if table, has := known[factExports+g.Name]; has {
		facts = append(facts, protocol.Fact{
			Name: "exports", Value: fmt.Sprintf("%x", sha256.Sum256([]byte(table)))[:16],
			Fault: "its NFS exports are different", Fix: "run haven doctor to list the differences",
		})
	}
	if settings, has := known[factNFSSettings+g.Name]; has {
		facts = append(facts, protocol.Fact{
			Name: "nfs.conf", Value: settings,
			Fault: "its NFS server has the settings " + settings, Fix: fixNFSSettings,
		})
	}
	return facts
}

// storedFirewallRules matches the files in which firewalld and ufw keep their rules. Neither needs the program nft.
var storedFirewallRules = []string{"/etc/firewalld/zones/*.xml", "/etc/ufw/user*.rules", "/etc/ufw/ufw.conf"}

// updatePorts reads the firewall if recheck is set, or its rules have changed in the kernel or on the disk. Listing
// those takes milliseconds, and asking firewalld a second.
func (s *Surveyor) updatePorts(ctx context.Context, m *Machine, recheck bool) {
	rules, _ := m.Run(ctx, "nft", "--stateless", "list", "ruleset")
	for _, pattern := range storedFirewallRules {
		for _, file := range m.glob(pattern) {
			rules += m.read(file)
		}
	}
	fingerprint := sha256.Sum256([]byte(rules))
	if s.ports != nil && fingerprint == s.firewall && !recheck {
		return
	}
	s.firewall = fingerprint
	s.ports = map[string][]protocol.Fact{}
	for _, g := range m.groups() {
		s.ports[g.Name] = portFacts(ctx, m, g)
	}
}

// unitFacts returns the IDs of the users that own a group's files, and the images of its containers.
func (m *Machine) unitFacts(g *config.Group, storageUnits map[string]unit, images map[string]string) (facts []protocol.Fact) {
	for _, r := range g.Resources {
		name := unitOf(r.Agent)
		user := storageUnits[name]["User"]
		if user != "" {
			facts = append(facts, m.userFact(user))
		}
		if image, has := images[factImage+name]; has {
			facts = append(facts, protocol.Fact{
				Name: factImage + name, Value: image,
				Fault: fmt.Sprintf("the image of %s is %s", name, image), Fix: fixImages,
			})
		}
	}
	return facts
}

func (m *Machine) userFact(user string) protocol.Fact {
	ids := m.userIDs(user)
	if ids == "" {
		return protocol.Fact{
			Name: factUser + user, Value: "none",
			Fault: fmt.Sprintf("user %s is not in /etc/passwd", user), Fix: "create the user with the same IDs as on the group's current node",
		}
	}
	return protocol.Fact{
		Name: factUser + user, Value: ids,
		Fault: fmt.Sprintf("user %s has the IDs %s", user, ids), Fix: fixUsers,
	}
}
