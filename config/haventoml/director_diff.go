package haventoml

import (
	"fmt"
	"strings"

	"haven/config"
	"haven/config/internal/ipvstext"
	"haven/internal/phrase"
)

// diffDirectors never prints a password or secret.
func diffDirectors(old, new *config.Cluster) []config.Change {
	var changes []config.Change
	all, reordered := matchByName(old.Directors, new.Directors, func(d config.Director) string { return d.Name },
		"order of directors:")
	for _, v := range all {
		add := func(kind config.ChangeKind, c *config.Cluster, details string) {
			group, _, _ := c.DirectorGroup(v.name)
			changes = append(changes,
				config.Change{Kind: kind, Group: group, What: fmt.Sprintf("director %s %s%s", v.name, kind, details)})
		}
		if v.old == nil {
			add(config.ChangeAdded, new, fmt.Sprintf(": %s for %s", phrase.Count(len(v.new.Servers), "server"), describeVirtuals(v.new)))
		} else if v.new == nil {
			add(config.ChangeRemoved, old, "")
		} else if fields := directorKeys.diff(v.old, v.new, ""); len(fields) > 0 {
			add(config.ChangeChanged, new, ": "+strings.Join(fields, "; "))
		}
	}
	return append(changes, mapSlice(reordered, settingsChange)...)
}

func describeVirtuals(d *config.Director) string {
	return joinCommas(mapSlice(d.Virtual, config.Virtual.Text))
}

func diffVirtual(a, b *config.Director) []string {
	return diffValue("virtual", describeVirtuals(a), describeVirtuals(b))
}

func diffNetmask(a, b *config.Director) []string {
	return diffValue("persistence_netmask", a.PersistenceBits, b.PersistenceBits)
}

func diffSync(a, b *config.Director) []string { return diffValue("sync", formatSync(a), formatSync(b)) }

func diffHooks(a, b config.DirectorHooks) []string {
	return addPrefix("hook ", diffSettings(hookKeys.write(&a), hookKeys.write(&b)))
}

func diffServers(a, b *config.Director) []string {
	var changes []string
	all, reordered := matchByName(a.Servers, b.Servers, config.RealServer.String, "order of servers:")
	for _, v := range all {
		if v.old == nil {
			changes = append(changes, "server added: "+ipvstext.FormatServer(*v.new, config.ForwardRoute))
		} else if v.new == nil {
			changes = append(changes, "server "+v.name+" removed")
		} else if fields := serverKeys.diff(v.old, v.new, ""); len(fields) > 0 {
			changes = append(changes, "server "+v.name+": "+joinCommas(fields))
		}
	}
	return append(changes, reordered...)
}

func diffFallback(a, b *config.Director) []string {
	switch {
	case a.Fallback != nil && b.Fallback != nil:
		return addPrefix("fallback: ", serverKeys.diff(a.Fallback, b.Fallback, ""))
	case b.Fallback != nil:
		return []string{"fallback added: " + b.Fallback.String()}
	case a.Fallback != nil:
		return []string{"fallback removed"}
	}
	return nil
}

func diffAddress(a, b *config.RealServer) []string { return diffValue("address", a.Address, b.Address) }

func diffOwnCheck(a, b *config.RealServer) []string {
	switch {
	case a.Check != nil && b.Check != nil:
		return addPrefix("check: ", diffCheck(a.Check, b.Check))
	case b.Check != nil:
		return []string{"server-specific check: " + string(b.Check.Type)}
	case a.Check != nil:
		return []string{"uses the pool's check instead of its own"}
	}
	return nil
}

func diffPoolCheck(a, b *config.Director) []string {
	return addPrefix("check: ", diffCheck(&a.Check, &b.Check))
}

func diffCheck(a, b *config.HealthCheck) []string {
	return diffSettings(checkKeys.write(a), checkKeys.write(b))
}
