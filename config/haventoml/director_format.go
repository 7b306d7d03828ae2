package haventoml

import (
	"fmt"
	"slices"
	"strconv"

	"haven/config"
	"haven/config/internal/ipvstext"
	"haven/internal/tomltext"
)

func formatVirtual(d *config.Director) string {
	return quoteOneOrMore(mapSlice(d.Virtual, config.Virtual.Text))
}

func formatNetmask(d *config.Director) string {
	if d.PersistenceBits == 0 {
		return ""
	}
	return strconv.Itoa(d.PersistenceBits)
}

// poolForward returns the forwarding method to write for the whole director.
func poolForward(d *config.Director) config.Forward {
	switch {
	case len(d.Servers) > 0:
		return d.Servers[0].Forward
	case d.Fallback != nil:
		return d.Fallback.Forward
	}
	return config.DefaultForward
}

func formatForward(d *config.Director) string {
	if poolForward(d) == config.DefaultForward {
		return ""
	}
	return quoted(poolForward(d))
}

func formatServers(d *config.Director) string {
	if len(d.Servers) == 0 {
		return ""
	}
	return "[" + joinCommas(mapSlice(d.Servers, func(s config.RealServer) string { return formatServer(d, s) })) + "]"
}

func formatFallback(d *config.Director) string {
	if d.Fallback == nil {
		return ""
	}
	return formatServer(d, *d.Fallback)
}

// formatServer uses the string form unless the server has its own check.
func formatServer(d *config.Director, s config.RealServer) string {
	if s.Check == nil {
		return tomltext.Quote(ipvstext.FormatServer(s, poolForward(d)))
	}
	if s.Forward == poolForward(d) {
		s.Forward = ""
	}
	return serverKeys.write(&s).inline()
}

func formatSync(d *config.Director) string {
	switch {
	case d.Sync == nil:
		return ""
	case d.Sync.Interface == "":
		return fmt.Sprintf("{ id = %d }", d.Sync.ID)
	}
	return fmt.Sprintf("{ interface = %s, id = %d }", tomltext.Quote(d.Sync.Interface), d.Sync.ID)
}

func formatHooks(h config.DirectorHooks) string { return hookKeys.write(&h).inline() }

func formatIdleTimeouts(t config.IdleTimeouts) string { return idleKeys.write(&t).inline() }

func formatPoolCheck(d *config.Director) string {
	if text := formatCheck(&d.Check); text != quoted(config.CheckTCP) {
		return text
	}
	return ""
}

func formatCheck(c *config.HealthCheck) string {
	if c == nil {
		return ""
	}
	return nonDefaultSettings(c, config.DefaultCheck).short()
}

// nonDefaultSettings returns the check's type and the settings that differ from that type's defaults.
func nonDefaultSettings(c *config.HealthCheck, defaultsOf checkDefaults) settings {
	defaults := checkKeys.write(new(defaultsOf(c.Type)))
	return slices.DeleteFunc(checkKeys.write(c),
		func(s setting) bool { return s.key != "type" && slices.Contains(defaults, s) })
}
