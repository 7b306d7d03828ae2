package ldirectord

import (
	"slices"
	"strings"

	"haven/config"
)

// Alerts returns one alert for each director that sends mail. prefix is prepended to the
// directors' names.
func (f *File) Alerts(prefix string) []config.Alert {
	var all []config.Alert
	for _, d := range f.Directors {
		m, ok := f.Mails[d.Name]
		if !ok || !slices.Contains(m.On, "running") {
			continue
		}
		a := m.Alert()
		a.Name = prefix + d.Name
		a.Director = a.Name
		all = append(all, a)
	}
	return all
}

// Alert converts the mail settings. The level is info because ldirectord also reported recoveries.
func (m Mail) Alert() config.Alert {
	a := config.Alert{
		Email:   slices.Clone(m.To),
		From:    m.From,
		SMTP:    m.SMTP,
		Repeat:  m.Repeat,
		Timeout: config.DefaultAlertTimeout,
		Events:  []config.AlertKind{config.AlertServer, config.AlertDirector},
		Level:   config.AlertInfo,
	}
	if a.SMTP != "" && !strings.Contains(a.SMTP, ":") {
		a.SMTP += ":25"
	}
	return a
}
