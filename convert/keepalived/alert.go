package keepalived

import (
	"cmp"
	"fmt"
	"net"
	"net/mail"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/problem"
)

// readAlert reads the mail settings. It returns nil if keepalived sends no mail.
func (r *reader) readAlert(global, top *statement) *config.Alert {
	a := &config.Alert{Name: "keepalived", Level: config.AlertWarn, Timeout: config.DefaultAlertTimeout}
	recipients := global.values("notification_email")
	from := global.last("notification_email_from")
	if smtp := global.last("smtp_server"); smtp != nil && smtp.word(1) != "" {
		a.SMTP = net.JoinHostPort(strings.Trim(smtp.word(1), "[]"), cmp.Or(smtp.word(2), "25"))
	}
	a.TLS = a.DefaultTLS()
	a.Timeout = min(max(r.readDuration(global.last("smtp_connect_timeout"), a.Timeout), time.Second), 5*time.Minute)

	instances, servers := mailEnabled(global, top)
	if a.SMTP == "" || !instances && !servers {
		return nil
	}
	for _, line := range recipients {
		for _, word := range line.words {
			if to := r.normalizeMailAddress(line.place, word); to != "" && !slices.Contains(a.Email, to) {
				a.Email = append(a.Email, to)
			}
		}
	}
	if len(a.Email) == 0 {
		return nil
	}
	if from != nil {
		a.From = r.normalizeMailAddress(from.place, from.word(1))
	}
	if !instances {
		a.Events = []config.AlertKind{config.AlertServer, config.AlertDirector}
	} else if !servers && len(top.all("virtual_server")) > 0 {
		a.Events = []config.AlertKind{config.AlertGroup, config.AlertNode, config.AlertQuorum, config.AlertCheck}
	}
	return a
}

// mailEnabled reports whether keepalived sends mails about any instance, and about any virtual or real server. By
// default keepalived sends mails only about real servers.
func mailEnabled(global, top *statement) (instances, servers bool) {
	// The most specific setting wins.
	enabled := func(s *statement, globalKeyword string, byDefault bool) bool {
		on := global.flagOr("smtp_alert", byDefault)
		on = global.flagOr(globalKeyword, on)
		return s.flagOr("smtp_alert", on)
	}
	for _, s := range top.all("vrrp_instance", "vrrp_sync_group") {
		if enabled(s, "smtp_alert_vrrp", false) {
			instances = true
		}
	}
	for _, s := range top.all("virtual_server") {
		if enabled(s, "smtp_alert_checker", false) {
			servers = true
		}
		for _, server := range s.all("real_server") {
			if enabled(server, "smtp_alert_checker", true) {
				servers = true
			}
		}
	}
	return instances, !global.flag("no_checker_emails") && servers
}

// normalizeMailAddress returns an address that is valid in haven.toml, or "".
func (r *reader) normalizeMailAddress(place problem.Place, word string) string {
	if a, err := mail.ParseAddress(word); err == nil && a.Address == word {
		return word
	}
	if user := word + "@localhost"; !strings.Contains(word, "@") {
		if a, err := mail.ParseAddress(user); err == nil && a.Address == user {
			r.warn(place, fmt.Sprintf("%s is treated as the local user %s", word, user),
				"use a full address such as ops@example.org if the mail server is remote")
			return user
		}
	}
	r.warn(place, fmt.Sprintf("%q is not a valid email address: it is omitted", word), "use an address such as ops@example.org")
	return ""
}

// mergeAlerts merges the mail settings of all nodes into one alert for the cluster.
func (r *reader) mergeAlerts(nodes []*node) []config.Alert {
	var all *config.Alert
	for _, n := range nodes {
		switch {
		case n.alert == nil:
		case all == nil:
			all = n.alert
		default:
			for _, word := range n.alert.Email {
				if !slices.Contains(all.Email, word) {
					all.Email = append(all.Email, word)
				}
			}
			if !slices.Equal(n.alert.Events, all.Events) {
				all.Events = nil
			}
			if n.alert.SMTP != all.SMTP || n.alert.From != all.From {
				r.warn(problem.Place{}, fmt.Sprintf("smtp_server or notification_email_from differs on %s: the first file's values are used", n.name), "")
			}
		}
	}
	if all == nil {
		return nil
	}
	return []config.Alert{*all}
}
