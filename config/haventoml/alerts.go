package haventoml

import (
	"fmt"
	"net"
	"net/mail"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/internal/tomltext"
)

var mailTLS = []config.MailTLS{config.TLSOffered, config.TLSRequired, config.TLSImplicit, config.TLSNone}

// Limits of alerts.
const (
	maxAlerts       = 16
	maxAlertTimeout = 5 * time.Minute
	minAlertRepeat  = 10 * time.Second
)

// readAlerts reads all [alerts.NAME].
func (f *fileReader) readAlerts() []config.Alert {
	const example = `add [alerts.NAME] with exec = "/etc/haven/alert.sh" or email = ["ops@example.org"] below it`
	t, ok := f.subtable("alerts", example)
	if !ok {
		return nil
	}
	var alerts []config.Alert
	for _, name := range t.keys() {
		_, isTable := t.values[name].(map[string]any)
		if !isTable && slices.Contains(alertKeys.names(), name) {
			// The usual type error would quote the value, which may be a webhook's URL.
			t.fail(t.at(name), name+" is directly under [alerts], but each alert needs a name", "change [alerts] to [alerts.ops]")
			continue
		}
		if nested, ok := t.subtable(name, strings.Replace(example, "NAME", tomltext.QuoteKey(name), 1)); ok {
			alerts = append(alerts, f.readAlert(name, nested))
		}
	}
	return alerts
}

func (f *fileReader) readAlert(name string, t table) config.Alert {
	a := config.Alert{Name: name, Line: f.doc.keyAt(t.path...).Line}
	alertKeys.read(t, &a)
	invalidExec := t.has("exec") && len(a.Exec) == 0
	invalidEmail := t.has("email") && len(a.Email) == 0
	invalidWebhook := t.has("webhook") && a.Webhook == "" && t.values["webhook"] != ""
	if invalidExec || invalidEmail || invalidWebhook {
		f.suppressed[noRecipientMessage(name)] = true // the invalid key has been reported
	}
	for _, key := range []string{"from", "smtp", "tls", "user", "password_file"} {
		if t.has(key) && !t.has("email") {
			t.fail(t.keyAt(key), fmt.Sprintf("%s of alert %q is an email setting, but the alert has no email", key, name),
				`add email = ["ops@example.org"], or remove it`)
		}
	}
	return a
}

// sendsMail reports whether the keys about mail apply.
func sendsMail(a *config.Alert) bool { return len(a.Email) > 0 }

func (t table) events(key string) []config.AlertKind {
	words := oneOrMore(`use events = ["group", "node"]`)(t, key)
	return mapSlice(words, func(word string) config.AlertKind { return config.AlertKind(word) })
}

func formatEvents(kinds []config.AlertKind) string {
	return quoteList(mapSlice(kinds, sprint[config.AlertKind]))
}

func noRecipientMessage(name string) string {
	return fmt.Sprintf("alert %q has no recipient: it needs exec, email or webhook", name)
}

func (v *validator) validateAlerts() {
	names := map[string]string{}
	for i := range v.cluster.Alerts {
		a := &v.cluster.Alerts[i]
		where := v.at("alerts", a.Name)
		if i == maxAlerts {
			v.fail(where, fmt.Sprintf("there are more than %d alerts", maxAlerts),
				"use one script that routes the alerts, or list several addresses in one email key")
		}
		v.validateSectionName(where, "an alert", a.Name, names)
		if len(a.Exec)+len(a.Email) == 0 && !a.HasWebhook() {
			v.fail(where, noRecipientMessage(a.Name),
				`add exec = "/etc/haven/alert.sh", email = ["ops@example.org"], or webhook_file = "/etc/haven/chat.url"`)
		}
		if len(a.Exec) > 0 && (!path.IsAbs(a.Exec[0]) || path.Clean(a.Exec[0]) != a.Exec[0]) {
			fix := `use exec = ["/path/of/program", "argument"]: use a list for arguments, because no shell is involved`
			v.fail(v.at("alerts", a.Name, "exec"), fmt.Sprintf("%q is not an absolute path to an executable", a.Exec[0]), fix)
		} else if len(a.Exec) == 1 && strings.Contains(a.Exec[0], " ") {
			v.warn(v.at("alerts", a.Name, "exec"),
				fmt.Sprintf("alert %q runs the program %q, whose name contains a space", a.Name, a.Exec[0]),
				fmt.Sprintf("use exec = %s if this is a command with arguments", quoteList(strings.Fields(a.Exec[0]))))
		}
		for _, arg := range a.Exec {
			if strings.ContainsRune(arg, 0) {
				v.fail(v.at("alerts", a.Name, "exec"), "exec contains a NUL byte",
					"remove it: arguments cannot contain one")
			}
		}
		v.validateAlertMail(a)
		v.validateAlertWebhook(a)
		v.validateAlertEvents(a)
		v.add(alertKeys.check(a, fmt.Sprintf("alert %q", a.Name), v.below("alerts", a.Name)))
	}
}

func (v *validator) validateAlertMail(a *config.Alert) {
	for i, text := range a.Email {
		where := v.at("alerts", a.Name, "email", fmt.Sprintf("[%d]", i))
		if !isMailbox(text) {
			v.fail(where, fmt.Sprintf("%q is not a valid email address", text), `use a plain address such as "ops@example.org", without a display name`)
		} else if slices.Contains(a.Email[:i], text) {
			v.fail(where, fmt.Sprintf("alert %q has the address %s twice", a.Name, text), "list each address once")
		}
	}
	if a.From != "" && !isMailbox(a.From) {
		v.fail(v.at("alerts", a.Name, "from"), fmt.Sprintf("%q is not a valid email address", a.From), `use from = "haven@example.org"`)
	}
	if len(a.Email) == 0 {
		return
	}
	if host, port, err := net.SplitHostPort(a.SMTP); err != nil || !isHost(host) || !isPort(port) {
		v.fail(v.at("alerts", a.Name, "smtp"), fmt.Sprintf("%q is not a valid mail server address", a.SMTP),
			`use smtp = "host:port", as in "mail.example.org:25"; "localhost:25" by default`)
	}
	where := v.at("alerts", a.Name, "user")
	insecure := a.TLS == config.TLSNone || a.TLS == config.TLSOffered
	switch {
	case (a.User == "") != (a.PasswordFile == ""):
		v.fail(v.at.First([]string{"alerts", a.Name, "user"}, []string{"alerts", a.Name, "password_file"}),
			fmt.Sprintf("alert %q has only one of user and password_file", a.Name),
			"set both, or neither if the server needs no login")
	case a.PasswordFile != "" && !path.IsAbs(a.PasswordFile):
		v.fail(v.at("alerts", a.Name, "password_file"), fmt.Sprintf("%q is not an absolute path", a.PasswordFile),
			`use password_file = "/etc/haven/smtp.pass"`)
	case a.User != "" && insecure && !hasLocalSMTP(a):
		v.fail(where, fmt.Sprintf("alert %q would send its password to %s over an insecure connection", a.Name, a.SMTP),
			`use tls = "required", the default; or "implicit"`)
	}
}

// hasLocalSMTP reports whether the mail server is on the same machine.
func hasLocalSMTP(a *config.Alert) bool {
	host, _, _ := net.SplitHostPort(a.SMTP)
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

func (v *validator) validateAlertEvents(a *config.Alert) {
	words := mapSlice(config.AlertKinds, sprint[config.AlertKind])
	for i, kind := range a.Events {
		where := v.at("alerts", a.Name, "events", fmt.Sprintf("[%d]", i))
		if !slices.Contains(config.AlertKinds, kind) {
			fix := "use any of " + strings.Join(words, ", ") + "; the default is all events"
			if suggestion := config.Nearest(string(kind), words); suggestion != "" {
				fix = fmt.Sprintf("did you mean %q? %s", suggestion, fix)
			}
			v.fail(where, fmt.Sprintf("unknown event %q", kind), fix)
		} else if slices.Contains(a.Events[:i], kind) {
			v.fail(where, fmt.Sprintf("alert %q lists the event %q twice", a.Name, kind), "list each event once")
		}
	}
}

// isMailbox reports whether text is a bare mail address that any mail server accepts.
func isMailbox(text string) bool {
	a, err := mail.ParseAddress(text)
	if err != nil || a.Name != "" || a.Address != text || len(text) > 254 {
		return false
	}
	return !strings.ContainsFunc(text,
		func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`<>"(),;:\`, r) })
}

// isHost reports whether text is an IP address or a valid host name.
func isHost(text string) bool {
	if _, err := netip.ParseAddr(text); err == nil {
		return true
	}
	return isName(text, 253)
}

func isPort(text string) bool {
	n, err := strconv.ParseUint(text, 10, 16)
	return err == nil && n > 0
}

func (v *validator) validateAlertWebhook(a *config.Alert) {
	file := v.at("alerts", a.Name, "webhook_file")
	switch {
	case a.Webhook != "" && a.WebhookFile != "":
		v.fail(file, fmt.Sprintf("alert %q has both webhook and webhook_file", a.Name),
			"remove one of them; use a second alert for a second URL")
	case a.WebhookFile != "" && !path.IsAbs(a.WebhookFile):
		v.fail(file, fmt.Sprintf("webhook_file of alert %q is not an absolute path", a.Name),
			`use webhook_file = "/etc/haven/chat.url"`)
	case a.Webhook != "":
		if _, err := a.WebhookURL(); err != nil {
			v.fail(v.at("alerts", a.Name, "webhook"), fmt.Sprintf("the webhook of alert %q is invalid: %v", a.Name, err),
				"use the URL provided by the receiver, with %20 for spaces")
		}
	}
}
