// Package ldirectord converts an ldirectord.cf to tables of a haven.toml. The parser is in
// haven/config/ldirectord, because the daemon can also run directly from that file.
package ldirectord

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/config/ldirectord"
	"haven/problem"
)

// Conversion is the haven.toml equivalent of an ldirectord.cf.
type Conversion struct {
	// Directors have names that are valid in haven.toml.
	Directors []config.Director
	// Alerts replace the file's mail settings. They apply to all directors of the cluster.
	Alerts []config.Alert
	// Resources are the resources for a group's line: the addresses, then the directors.
	Resources []string
	// Warnings lists the differences from ldirectord that affect a service.
	Warnings problem.List
	// Unsupported describes the settings that haven.toml cannot express.
	Unsupported []string
}

// Convert returns the haven.toml equivalent of the file.
func Convert(f *ldirectord.File) Conversion {
	var c Conversion
	c.Warnings = slices.DeleteFunc(slices.Clone(f.Warnings), func(p problem.Problem) bool { return p.Code == config.Consequence })
	used := map[string]bool{}
	for _, d := range f.Directors {
		v := d.Virtual[0]
		d.Name = config.UniqueName(directorName(v), func(name string) bool { return used[name] })
		used[d.Name] = true
		c.Directors = append(c.Directors, d)
		if a := v.Address.Addr().String(); v.Mark == 0 && !slices.Contains(c.Resources, a) {
			c.Resources = append(c.Resources, a)
		}
	}
	for _, d := range c.Directors {
		c.Resources = append(c.Resources, "ipvs::"+d.Name)
	}

	for _, d := range f.Directors {
		m, ok := f.Mails[d.Name]
		if !ok {
			continue
		}
		a := m.Alert()
		for i, to := range a.Email {
			a.Email[i] = c.qualifyAddress(to)
		}
		if a.From != "" {
			a.From = c.qualifyAddress(a.From)
		}
		same := func(b config.Alert) bool {
			sameAddresses := slices.Equal(a.Email, b.Email) && a.From == b.From
			return sameAddresses && a.SMTP == b.SMTP && a.Repeat == b.Repeat
		}
		if slices.ContainsFunc(c.Alerts, same) {
			continue
		}
		a.Name = "ldirectord"
		if n := len(c.Alerts); n > 0 {
			a.Name += "-" + strconv.Itoa(n+1)
		}
		c.Alerts = append(c.Alerts, a)
	}

	if f.Callback != nil {
		c.omit("callback = "+strings.Join(f.Callback, " "),
			`to run a script after each configuration change, add [alerts.NAME] with exec and events = ["configuration"]`)
	}
	if len(c.Alerts) > 1 {
		c.omit("emailalert for a single virtual service: each recipient gets the alerts of all services", "")
	}
	return c
}

func (c *Conversion) omit(what, fix string) {
	c.Unsupported = append(c.Unsupported, problem.Problem{Headline: what, Fix: fix}.String())
}

// qualifyAddress returns an address that is valid in haven.toml, adding @localhost to a local user.
func (c *Conversion) qualifyAddress(address string) string {
	if strings.Contains(address, "@") {
		return address
	}
	lost := fmt.Sprintf("the email address %s becomes %[1]s@localhost, which a remote mail server cannot deliver", address)
	if !slices.Contains(c.Unsupported, lost) {
		c.Unsupported = append(c.Unsupported, lost)
	}
	return address + "@localhost"
}

// directorName returns a short name for a virtual service, such as http, port-8080 or fwmark-1.
func directorName(v config.Virtual) string {
	if v.Mark != 0 {
		return fmt.Sprintf("fwmark-%d", v.Mark)
	}
	if service := ldirectord.ServiceForPort(v.Address.Port()); service != "none" {
		return service
	}
	return fmt.Sprintf("port-%d", v.Address.Port())
}
