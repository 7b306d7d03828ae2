package ldirectord

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/config"
)

// Converted is the haven.toml equivalent of an ldirectord.cf.
type Converted struct {
	// Directors have names that are valid in haven.toml.
	Directors []config.Director
	// Alerts replace the file's mail settings. They apply to all directors of the cluster.
	Alerts []config.Alert
	// Words are the resources for a group's line: the addresses, then the directors.
	Words []string
	// Lost describes the settings that haven.toml cannot express.
	Lost []string
}

// Convert returns the haven.toml equivalent of the file.
func Convert(f *File) Converted {
	var c Converted
	used := map[string]bool{}
	for _, d := range f.Directors {
		v := d.Virtual[0]
		d.Name = config.UniqueName(plain(d.Name), func(name string) bool { return used[name] })
		used[d.Name] = true
		c.Directors = append(c.Directors, d)
		if a := v.Address.Addr().String(); v.Mark == 0 && !slices.Contains(c.Words, a) {
			c.Words = append(c.Words, a)
		}
	}
	for _, d := range c.Directors {
		c.Words = append(c.Words, "ipvs::"+d.Name)
	}

	for _, d := range f.Directors {
		m, ok := f.Mails[d.Name]
		if !ok {
			continue
		}
		a := m.alert()
		for i, to := range a.Email {
			a.Email[i] = c.mailbox(to)
		}
		if a.From != "" {
			a.From = c.mailbox(a.From)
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

	if f.Autoreload {
		c.Lost = append(c.Lost, "autoreload: a changed haven.toml is brought into force by haven configure apply")
	}
	if f.Callback != nil {
		c.Lost = append(c.Lost,
			fmt.Sprintf("callback = %s: [alerts.NAME] with exec and events = [\"configuration\"] runs a program when another configuration comes into force",
				strings.Join(f.Callback, " ")))
	}
	if f.MaintenanceDir != "" {
		c.Lost = append(c.Lost,
			fmt.Sprintf("maintenancedir = %s: haven ipvs disable SERVER takes a server out on all nodes, haven ipvs drain SERVER lets its connections end",
				f.MaintenanceDir))
	}
	if len(c.Alerts) > 1 {
		c.Lost = append(c.Lost, "emailalert of a virtual service: an alert is about the servers of all directors")
	}
	return c
}

// mailbox returns an address that is valid in haven.toml, adding @localhost to a local user.
func (c *Converted) mailbox(address string) string {
	if strings.Contains(address, "@") {
		return address
	}
	lost := fmt.Sprintf("the mail address %s: it is %[1]s@localhost, which another machine's mail server does not know", address)
	if !slices.Contains(c.Lost, lost) {
		c.Lost = append(c.Lost, lost)
	}
	return address + "@localhost"
}

// Alerts returns one alert for each director that sends mail. prefix is prepended to the
// directors' names.
func (f *File) Alerts(prefix string) []config.Alert {
	var all []config.Alert
	for _, d := range f.Directors {
		m, ok := f.Mails[d.Name]
		if !ok || !slices.Contains(m.On, "running") {
			continue
		}
		a := m.alert()
		a.Name = prefix + d.Name
		a.Director = a.Name
		all = append(all, a)
	}
	return all
}

// alert converts the mail settings. The level is info because ldirectord also reported recoveries.
func (m Mail) alert() config.Alert {
	a := config.Alert{Email: slices.Clone(m.To), From: m.From, SMTP: m.SMTP, Repeat: m.Repeat, Timeout: config.DefaultAlertTimeout,
		Events: []config.AlertKind{config.AlertServer, config.AlertDirector}, Level: config.AlertInfo}
	if a.SMTP != "" && !strings.Contains(a.SMTP, ":") {
		a.SMTP += ":25"
	}
	return a
}

// plain makes a name valid for haven.toml, such as 10.0.0.100-80.
func plain(name string) string {
	name = strings.NewReplacer("[", "", "]", "", ":", "-", "/", "-").Replace(name)
	return strings.TrimLeft(name, "-")
}
