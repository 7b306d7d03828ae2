package legacy

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/config"
)

// orderServer carries out drain, disable and enable.
func (s *State) orderServer(o *appliedOrder) {
	want := api.ServerOverride{
		Director:  o.Director,
		Server:    o.Server,
		Want:      o.Verb,
		By:        o.By,
		Timestamp: o.notice.Timestamp,
	}
	if reason := s.UnknownServer(&s.Config, want); reason != "" {
		s.refuse(o, Refuse(api.CodeNoSuch, "%s", reason)) // a new configuration has removed the server
		return
	}
	if !s.ServerOrders.Changes(want) {
		s.noOpOrderID = o.ID
		return // nothing for the history
	}
	s.ServerOrders = s.ServerOrders.With(want)
	o.notice.Text = fmt.Sprintf("%s %s%s", o.Verb, o.Server, InDirector(o.Director))
}

// pruneServerOrders drops the orders about servers that are no longer configured.
func (s *State) pruneServerOrders() {
	s.ServerOrders = slices.DeleteFunc(slices.Clone(s.ServerOrders), func(o api.ServerOverride) bool {
		return s.UnknownServer(&s.Config, o) != ""
	}).Prune()
}

// usesLdirectord reports whether a group runs an ldirectord.cf. Its directors are named
// FILE/VIRTUAL. They are defined in a file on each node, so the core does not know them.
func usesLdirectord(c *config.Cluster) bool {
	return slices.ContainsFunc(c.Groups, func(g config.Group) bool {
		return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Agent == "ldirectord" })
	})
}

// UnknownServer returns a refusal if the order names no configured server, or "" if the
// server may exist.
func (s *State) UnknownServer(c *config.Cluster, o api.ServerOverride) string {
	files := usesLdirectord(c)
	d, known := c.Director(o.Director)
	switch {
	case known:
		if has := serversOf(d); !slices.ContainsFunc(has, o.Matches) {
			return fmt.Sprintf("director %s has no server %s: %s", o.Director, o.Server, suggestNames(has, o.Server))
		}
		return ""
	case o.Director != "" && files && strings.Contains(o.Director, "/"):
		return ""
	case o.Director != "":
		var names []string
		for _, d := range c.Directors {
			names = append(names, d.Name)
		}
		reason := fmt.Sprintf("unknown director %q: %s", o.Director, suggestNames(names, o.Director))
		if files {
			reason += "; directors from an ldirectord.cf are named FILE/VIRTUAL (see haven ipvs status)"
		}
		return reason
	case files:
		return ""
	}

	var all []string
	for _, d := range c.Directors {
		has := serversOf(d)
		if slices.ContainsFunc(has, o.Matches) {
			return ""
		}
		all = append(all, has...)
	}
	slices.Sort(all)
	return fmt.Sprintf("no director has a server %s: %s", o.Server, suggestNames(slices.Compact(all), o.Server))
}

// serversOf returns a director's servers as orders name them. A server without a port gets
// that of each virtual service.
func serversOf(d config.Director) []string {
	var names []string
	for _, r := range d.Servers {
		if r.Address.Port() != 0 || len(d.Virtual) == 0 {
			names = append(names, api.ServerName(r.Address))
			continue
		}
		for _, v := range d.Virtual {
			names = append(names, api.ServerName(netip.AddrPortFrom(r.Address.Addr(), v.Address.Port())))
		}
	}
	return names
}

// maxSuggestions is how many names a refusal suggests.
const maxSuggestions = 8

// suggestNames formats the existing names, the most similar to wanted first.
func suggestNames(names []string, wanted string) string {
	if len(names) == 0 {
		return "none are configured"
	}
	commonPrefix := func(name string) int {
		n := 0
		for n < len(name) && n < len(wanted) && name[n] == wanted[n] {
			n++
		}
		return n
	}
	names = slices.Clone(names)
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(commonPrefix(b), commonPrefix(a)) })
	more := ""
	if len(names) > maxSuggestions {
		more = fmt.Sprintf(" and %d more", len(names)-maxSuggestions)
		names = names[:maxSuggestions]
	}
	return "choose from " + strings.Join(names, ", ") + more
}

// InDirector returns the suffix " in DIRECTOR" for a message, or "" for an order about all directors.
func InDirector(director string) string {
	if director == "" {
		return ""
	}
	return " in " + director
}
