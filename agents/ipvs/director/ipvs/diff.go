package ipvs

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/config"
)

// Change is one difference between the kernel's table and the wanted table, and what was done about the difference.
type Change struct {
	Kind    Kind
	Service Service // the wanted service; for deletions, the one found
	Server  Server  // the wanted server, if any; for DeleteServer, the one found
	// Before holds the previous values for updates.
	Before struct {
		Service Service
		Server  Server
	}
}

// Kind is what a change does to the kernel's table.
type Kind string

// The kinds of changes.
const (
	AddService    Kind = "add service"
	UpdateService Kind = "update service"
	DeleteService Kind = "delete service"
	AddServer     Kind = "add server"
	UpdateServer  Kind = "update server"
	DeleteServer  Kind = "delete server"
)

// String describes the difference: "tcp 10.0.0.100:80: server 10.0.0.21:80
// has weight 0 instead of 1".
func (c Change) String() string {
	service := c.Service.Virtual.String()
	server := service + ": server " + serverName(c.Server.Address)
	switch c.Kind {
	case AddService:
		return service + " is missing"
	case DeleteService:
		return service + " is present but not configured"
	case UpdateService:
		return service + " has " + c.Service.differences(c.Before.Service)
	case AddServer:
		return server + " is missing"
	case DeleteServer:
		return server + " is present but not configured"
	default:
		return server + " has " + c.Server.differences(c.Before.Server)
	}
}

// Changes is a list of changes, in the order of execution.
type Changes []Change

// String returns one line for each change.
func (c Changes) String() string {
	lines := make([]string, len(c))
	for i := range c {
		lines[i] = c[i].String()
	}
	return strings.Join(lines, "\n")
}

// differenceList collects differences in words.
type differenceList []string

func (l *differenceList) add(what string, found, wanted any) {
	if f, w := fmt.Sprint(found), fmt.Sprint(wanted); f != w {
		*l = append(*l, fmt.Sprintf("%s %s instead of %s", what, f, w))
	}
}

func (l differenceList) String() string { return strings.Join(l, ", ") }

func (s Service) differences(found Service) string {
	var d differenceList
	flags := func(s Service) string {
		if len(s.Flags) == 0 {
			return "none"
		}
		return strings.Join(s.Flags, ",")
	}
	persistence := func(s Service) string {
		if s.Persistence == 0 {
			return "off"
		}
		return strconv.FormatUint(uint64(s.Persistence), 10) + " s"
	}
	d.add("scheduler", found.Scheduler, s.Scheduler)
	d.add("flags", flags(found), flags(s))
	d.add("persistence", persistence(found), persistence(s))
	d.add("persistence bits", found.Bits, s.Bits)
	d.add("one-packet", found.OnePacket, s.OnePacket)
	return d.String()
}

func (r Server) differences(found Server) string {
	var d differenceList
	d.add("forward", found.Forward, r.Forward)
	d.add("weight", found.Weight, r.Weight)
	d.add("upper threshold", found.Upper, r.Upper)
	d.add("lower threshold", found.Lower, r.Lower)
	return d.String()
}

// Diff returns the changes that make have match want, and that delete the
// services in mine that are not wanted. Other services in have are ignored.
// The changes are in the order of execution:
//
//   - For each service: its own settings, new servers, higher weights, other
//     updates, zero weights, then deleted servers. So a service that has a
//     server before and after is never without one.
//   - Deleted services come last.
//
// Nothing is deleted and added again, so existing connections are kept. Order
// and notation of the inputs do not matter.
func Diff(have, want []Service, mine ...config.Virtual) []Change {
	found := map[config.Virtual]Service{}
	for _, s := range have {
		s = s.normalizeListed()
		found[s.Virtual] = s
	}
	wanted := make([]Service, len(want))
	for i, s := range want {
		wanted[i] = s.Normalize()
	}
	slices.SortStableFunc(wanted, func(a, b Service) int { return compareVirtual(a.Virtual, b.Virtual) })

	stays := map[config.Virtual]bool{}
	var list []Change
	for _, s := range wanted {
		stays[s.Virtual] = true
		old, there := found[s.Virtual]
		switch {
		case !there:
			list = append(list, Change{Kind: AddService, Service: s})
		case s.differences(old) != "":
			c := Change{Kind: UpdateService, Service: s}
			c.Before.Service = old
			list = append(list, c)
		}
		list = append(list, diffServers(s, old)...)
	}

	var gone []config.Virtual
	for _, v := range mine {
		v = identity(v)
		if _, there := found[v]; there && !stays[v] {
			gone = append(gone, v)
			stays[v] = true // delete the service only once, even if listed twice
		}
	}
	slices.SortFunc(gone, compareVirtual)
	for _, v := range gone {
		list = append(list, Change{Kind: DeleteService, Service: found[v]})
	}
	return list
}

func diffServers(s, old Service) []Change {
	byAddress := func(list []Server, r Server) int {
		return slices.IndexFunc(list, func(x Server) bool { return x.Address == r.Address })
	}
	var add, raise, other, quiesce, remove []Change
	for _, r := range s.Servers {
		c := Change{Service: s, Server: r}
		i := byAddress(old.Servers, r)
		if i < 0 {
			c.Kind = AddServer
			add = append(add, c)
			continue
		}
		c.Kind = UpdateServer
		c.Before.Server = old.Servers[i]
		switch found := old.Servers[i]; {
		case r.differences(found) == "":
		case r.Weight > found.Weight:
			raise = append(raise, c)
		case r.Weight == 0:
			quiesce = append(quiesce, c)
		default:
			other = append(other, c)
		}
	}
	for _, r := range old.Servers {
		if byAddress(s.Servers, r) < 0 {
			remove = append(remove, Change{Kind: DeleteServer, Service: old, Server: r})
		}
	}
	return slices.Concat(add, raise, other, quiesce, remove)
}
