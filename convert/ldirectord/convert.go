// Package ldirectord converts an ldirectord.cf to tables of a haven.toml. The parser is in
// config/ldirectord, because the daemon can also run directly from that file.
package ldirectord

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/config"
	"haven/config/ldirectord"
	"haven/convert/changeover"
	"haven/problem"
)

// converter builds the result.
type converter struct{ changeover.Conversion }

// Convert returns the file as a cluster without a plan. Its directors have names that are valid in haven.toml, and its
// alerts replace the file's mail settings. Its node and group are examples: the group has the addresses, then the directors.
func Convert(f *ldirectord.File) *changeover.Conversion {
	c := converter{changeover.Conversion{Cluster: changeover.Defaults("haven", "n1")}}
	c.Cluster.Nodes[0].Addresses = []string{"100::1"} // a discard address (RFC 6666), which no service has
	words := []string{"n1"}
	c.Warnings = slices.DeleteFunc(slices.Clone(f.Warnings), func(p problem.Problem) bool { return p.Code == config.Consequence })
	var names config.Names
	listed := map[netip.Addr]bool{}
	for _, d := range f.Directors {
		v := d.Virtual[0]
		d.Name = names.Take(directorName(v))
		c.Cluster.Directors = append(c.Cluster.Directors, d)
		if a := v.Address.Addr(); v.Mark == 0 && !listed[a] {
			listed[a] = true
			words = append(words, a.String())
		}
	}
	for _, d := range c.Cluster.Directors {
		words = append(words, "ipvs::"+d.Name)
	}
	if len(f.Directors) > 0 {
		g, _ := config.NewGroup("lvs", strings.Join(words, " "), 0, c.Cluster.Nodes, nil) // the output is verified as a whole
		c.Cluster.Groups = []config.Group{g}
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
		if slices.ContainsFunc(c.Cluster.Alerts, same) {
			continue
		}
		a.Name = names.Take("ldirectord")
		c.Cluster.Alerts = append(c.Cluster.Alerts, a)
	}

	c.protectLogins()
	if f.Callback != nil {
		c.Omit(problem.Place{}, "callback = "+strings.Join(f.Callback, " "),
			`to run a script after each configuration change, add [alerts.NAME] with exec and events = ["configuration"]`)
	}
	if f.MaintenanceDir != "" {
		c.Omit(problem.Place{}, "maintenancedir = "+f.MaintenanceDir,
			"use haven ipvs disable SERVER or haven ipvs drain SERVER, which act on all nodes")
	}
	if len(c.Cluster.Alerts) > 1 {
		c.Omit(problem.Place{}, "an emailalert cannot be limited to one virtual service: each recipient gets the alerts of all services", "")
	}
	return &c.Conversion
}

// qualifyAddress returns an address that is valid in haven.toml, adding @localhost to a local user.
func (c *converter) qualifyAddress(address string) string {
	if strings.Contains(address, "@") {
		return address
	}
	c.Omit(problem.Place{}, fmt.Sprintf("the email address %s becomes %[1]s@localhost, which a remote mail server cannot deliver", address), "")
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
