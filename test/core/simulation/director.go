package simulation

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// director puts virtual services with their real servers into the operator's
// file; no servers: takes them out.
func (c *command) director() error {
	w := c.w
	name := c.next()
	servers := strings.Fields(c.next())
	if len(w.nodes) == 0 || name == "" {
		return fmt.Errorf("a director needs a name, and the cluster command must come first")
	}
	d := config.Director{Name: name, Scheduler: "rr", Quorum: 1, Check: config.HealthCheck{
		Type: config.CheckTCP, Interval: config.DefaultCheckInterval, Timeout: config.DefaultCheckTimeout, Fall: 1, Rise: 1}}
	for i, word := range servers {
		a, err := netip.ParseAddrPort(word)
		if err != nil {
			var plain netip.Addr
			plain, err = netip.ParseAddr(word)
			if err != nil {
				return err
			}
			a = netip.AddrPortFrom(plain, 0)
		}
		if i == 0 {
			d.Virtual = []config.Virtual{{Protocol: "tcp", Address: a}}
		} else {
			d.Servers = append(d.Servers, config.RealServer{Address: a, Forward: config.ForwardNAT, Weight: 1})
		}
	}
	w.file.Directors = slices.DeleteFunc(slices.Clone(w.file.Directors), func(old config.Director) bool {
		return old.Name == name
	})
	if len(d.Servers) > 0 {
		w.file.Directors = append(w.file.Directors, d)
	}
	w.ops.directorsChangedAt = w.now
	w.updateDirectors()
	if w.started() {
		w.ops.configs[w.file.Digest()] = w.file
	} else {
		w.distributeFile()
	}
	return nil
}

// updateDirectors recomputes which directors depend on their groups' addresses. It
// works on a copy, because the nodes share the old slices.
func (w *World) updateDirectors() {
	w.file.Groups = slices.Clone(w.file.Groups)
	for i := range w.file.Groups {
		g := &w.file.Groups[i]
		g.Resources = slices.Clone(g.Resources)
	}
	w.file.Relate()
	for _, g := range w.file.Groups {
		w.rules.group(g.Name).def = g
	}
}

// serverFacts returns the facts that a request about real servers establishes,
// one per server. A request older than the last change of the directors has
// none: it may have been dropped with its server.
func (w *World) serverFacts(req *api.Request, at time.Duration) map[string]string {
	facts := map[string]string{}
	if at < w.ops.directorsChangedAt {
		return facts
	}
	for _, d := range w.file.Directors {
		for _, s := range serverAddresses(d) {
			directorMatches := req.Director == "" || req.Director == d.Name
			serverMatches := req.Server == s.String() || req.Server == s.Addr().String()
			if directorMatches && serverMatches {
				facts["server "+d.Name+" "+s.String()] = string(req.Verb)
			}
		}
	}
	return facts
}

// addServerFacts reads the same facts from a status.
func (w *World) addServerFacts(s *api.Status, facts map[string]string) {
	for _, d := range w.file.Directors {
		for _, server := range serverAddresses(d) {
			key := "server " + d.Name + " " + server.String()
			facts[key] = string(api.RequestEnable)
			if o, ok := s.ServerOverrides.Of(d.Name, server); ok {
				facts[key] = string(o.Want)
			}
		}
	}
}

func serverAddresses(d config.Director) []netip.AddrPort {
	var all []netip.AddrPort
	for _, r := range d.Servers {
		port := r.Address.Port()
		if port == 0 {
			port = d.Virtual[0].Address.Port()
		}
		all = append(all, netip.AddrPortFrom(r.Address.Addr(), port))
	}
	return all
}
