package doctor

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/config/services"
)

// surveyMaxAge is how long a Surveyor keeps the facts that are costly to collect, unless it sees a sign of a change.
const surveyMaxAge = 10 * time.Minute

// Surveyor collects again and again those facts of Diagnose in which a difference between nodes breaks a failover. For
// groups of virtual IPs alone it runs no program. The zero value is ready for use. It is not safe for concurrent use.
type Surveyor struct {
	cluster   *config.Cluster
	collected time.Time         // when all facts were last collected
	hasPorts  bool              // a group of this node has a known port
	firewall  [sha256.Size]byte // the fingerprint that ports is valid for
	ports     map[string][]protocol.Fact
	images    map[string]string // see imageFacts
}

// Survey returns the facts by group. m must be a new Machine with a Cluster. If recheck is set, it does not rely on what it
// knows of container images. ok is false if a program has timed out, so that the facts cannot be trusted.
func (s *Surveyor) Survey(ctx context.Context, m *Machine, recheck bool) (facts map[string][]protocol.Fact, ok bool) {
	timedOut := false
	run := m.Run
	m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
		began := time.Now()
		text, ok := run(ctx, program, args...)
		timedOut = timedOut || !ok && time.Since(began) >= runTimeout
		return text, ok
	}

	next := *s
	outdated := m.Cluster != s.cluster || time.Since(s.collected) >= surveyMaxAge
	if outdated {
		hasPorts := func(g *config.Group) bool { return len(services.Endpoints(m.Cluster, g)) > 0 }
		next = Surveyor{cluster: m.Cluster, collected: time.Now(), hasPorts: slices.ContainsFunc(m.groups(), hasPorts)}
	}
	if next.hasPorts {
		next.updatePorts(ctx, m)
	}
	if outdated || recheck && len(s.images) > 0 {
		next.images = map[string]string{}
		imageFacts(ctx, m, next.images)
	}
	known := map[string]string{}
	exportFacts(m, known)
	storageUnits := m.units(ctx, m.services(true)...)
	if timedOut || ctx.Err() != nil {
		return nil, false
	}

	*s = next
	facts = map[string][]protocol.Fact{}
	for _, g := range m.groups() {
		all := slices.Concat(s.ports[g.Name], m.unitFacts(g, storageUnits, s.images))
		if table, has := known[factExports+g.Name]; has {
			all = append(all, protocol.Fact{
				Name: "exports", Value: fmt.Sprintf("%x", sha256.Sum256([]byte(table)))[:16],
				Fault: "it has other NFS exports", Fix: "haven doctor names them",
			})
		}
		if len(all) > 0 {
			facts[g.Name] = all
		}
	}
	return facts, true
}

// updatePorts reads the firewall if the kernel's rules have changed. Listing those takes milliseconds, and asking
// firewalld a second.
func (s *Surveyor) updatePorts(ctx context.Context, m *Machine) {
	rules, _ := m.Run(ctx, "nft", "--stateless", "list", "ruleset")
	fingerprint := sha256.Sum256([]byte(rules))
	if s.ports != nil && fingerprint == s.firewall {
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
		if ids := m.userIDs(user); ids != "" {
			facts = append(facts, protocol.Fact{
				Name: factUser + user, Value: ids,
				Fault: fmt.Sprintf("user %s has the IDs %s", user, ids), Fix: fixUsers,
			})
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
