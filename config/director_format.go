package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

func formatVirtual(d *Director) string { return quoteOneOrMore(mapSlice(d.Virtual, Virtual.Text)) }

func formatNetmask(d *Director) string {
	if d.PersistenceBits == 0 {
		return ""
	}
	return strconv.Itoa(d.PersistenceBits)
}

// poolForward returns the forwarding method to write for the whole director.
func poolForward(d *Director) Forward {
	switch {
	case len(d.Servers) > 0:
		return d.Servers[0].Forward
	case d.Fallback != nil:
		return d.Fallback.Forward
	}
	return DefaultForward
}

func formatServers(d *Director) string {
	if len(d.Servers) == 0 {
		return ""
	}
	servers := mapSlice(d.Servers, func(s RealServer) string { return formatServer(d, s) })
	return "[\n  " + strings.Join(servers, ",\n  ") + ",\n]"
}

func formatFallback(d *Director) string {
	if d.Fallback == nil {
		return ""
	}
	return formatServer(d, *d.Fallback)
}

// formatServer uses the string form unless the server has its own check.
func formatServer(d *Director, s RealServer) string {
	if s.Check == nil {
		return Quote(serverText(s, poolForward(d)))
	}
	if s.Forward == poolForward(d) {
		s.Forward = ""
	}
	return serverKeys.write(&s).inline()
}

func formatSync(d *Director) string {
	switch {
	case d.Sync == nil:
		return ""
	case d.Sync.Interface == "":
		return fmt.Sprintf("{ id = %d }", d.Sync.ID)
	}
	return fmt.Sprintf("{ interface = %s, id = %d }", Quote(d.Sync.Interface), d.Sync.ID)
}

func formatHooks(h DirectorHooks) string { return hookKeys.write(&h).inline() }

func formatIdleTimeouts(t IdleTimeouts) string { return idleKeys.write(&t).inline() }

func formatCheck(c *HealthCheck) string {
	if c == nil {
		return ""
	}
	return nonDefaultSettings(c).short()
}

// nonDefaultSettings returns the check's type and the settings that differ from that type's defaults.
func nonDefaultSettings(c *HealthCheck) settings {
	defaults := checkKeys.write(new(DefaultCheck(c.Type)))
	return slices.DeleteFunc(checkKeys.write(c), func(s setting) bool { return s.key != "type" && slices.Contains(defaults, s) })
}
