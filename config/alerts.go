package config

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
)

// Alert is one [alerts.NAME]: a recipient and the events it receives.
type Alert struct {
	Name string `json:"name"`

	// Exec is a program with its first arguments. It runs once per event, in order. Empty: none.
	Exec []string `json:"exec,omitempty"`
	// Email lists the recipients. Events within one second share a mail. Empty: none.
	Email []string `json:"email,omitempty"`
	From  string   `json:"from,omitempty"` // the sender's address; empty: haven@NODE
	// SMTP is the mail server as host:port; empty: DefaultSMTP.
	SMTP         string  `json:"smtp,omitempty"`
	TLS          MailTLS `json:"tls,omitempty"`
	User         string  `json:"user,omitempty"`          // empty: no login
	PasswordFile string  `json:"password_file,omitempty"` // read for every mail with ReadSecret
	// Webhook is a URL that gets each event as JSON. It is a secret. WebhookFile has it instead, and is read for every event.
	Webhook     string `json:"webhook,omitempty"`
	WebhookFile string `json:"webhook_file,omitempty"`

	Events []AlertKind `json:"events,omitempty"` // empty: all
	// Director limits the alert to the events of one director; empty: no limit. Only an ldirectord.cf
	// sets it, because its mails belong to a virtual service.
	Director string     `json:"director,omitempty"`
	Level    AlertLevel `json:"level"` // the lowest level that is sent; warn by default
	// Repeat is the interval of reminders that a real server is still down; zero: none.
	Repeat time.Duration `json:"repeat,omitempty"`
	// Timeout limits one run of the program or one attempt to deliver a mail or to call the webhook.
	Timeout time.Duration `json:"timeout"`

	Line int `json:"-"` // line number, for messages
}

// AlertKind is the category of an event.
type AlertKind string

// The values of events.
const (
	AlertGroup         AlertKind = "group"         // groups and their resources: started, moved, failed, blocked
	AlertNode          AlertKind = "node"          // nodes: lost, back, late, their watchdog
	AlertQuorum        AlertKind = "quorum"        // changes of coordinator and quorum
	AlertFencing       AlertKind = "fencing"       // fencing, and failed fence devices
	AlertCheck         AlertKind = "check"         // checks that groups need: failed, recovered
	AlertServer        AlertKind = "server"        // real servers of a director: up, down
	AlertDirector      AlertKind = "director"      // a director's pool, fallback and table
	AlertConfiguration AlertKind = "configuration" // a new configuration takes effect
	AlertOrder         AlertKind = "order"         // operators' orders
)

// AlertKinds lists every AlertKind.
var AlertKinds = []AlertKind{AlertGroup, AlertNode, AlertQuorum, AlertFencing, AlertCheck, AlertServer, AlertDirector, AlertConfiguration, AlertOrder}

// AlertLevel is the severity of an event.
type AlertLevel string

// The levels, from lowest to highest.
const (
	AlertInfo  AlertLevel = "info"
	AlertWarn  AlertLevel = "warn"
	AlertError AlertLevel = "error"
)

var alertLevels = []AlertLevel{AlertInfo, AlertWarn, AlertError}

// AtLeast reports whether l is at least as severe as lowest.
func (l AlertLevel) AtLeast(lowest AlertLevel) bool {
	return slices.Index(alertLevels, l) >= slices.Index(alertLevels, lowest)
}

// MailTLS sets how the connection to the mail server is encrypted.
type MailTLS string

const (
	// TLSOffered uses STARTTLS if the server offers it, and accepts any certificate. It is the default
	// without a login, and suits a mail server on the same machine.
	TLSOffered MailTLS = "offered"
	// TLSRequired sends nothing without STARTTLS and a valid certificate: the default with a login.
	TLSRequired MailTLS = "required"
	// TLSImplicit speaks TLS from the first byte, with a valid certificate: the default at port 465.
	TLSImplicit MailTLS = "implicit"
	// TLSNone never encrypts.
	TLSNone MailTLS = "none"
)

var mailTLS = []MailTLS{TLSOffered, TLSRequired, TLSImplicit, TLSNone}

// Defaults and limits of an alert.
const (
	DefaultSMTP         = "localhost:25"
	DefaultAlertTimeout = 30 * time.Second

	smtpsPort       = 465
	maxAlerts       = 16
	maxAlertTimeout = 5 * time.Minute
	minAlertRepeat  = 10 * time.Second
)

// DefaultTLS returns the default of tls, which depends on the port and the login.
func (a *Alert) DefaultTLS() MailTLS {
	_, port, _ := net.SplitHostPort(a.SMTP)
	switch {
	case port == strconv.Itoa(smtpsPort):
		return TLSImplicit
	case a.User != "":
		return TLSRequired
	}
	return TLSOffered
}

// readAlerts reads all [alerts.NAME].
func (f *fileReader) readAlerts() []Alert {
	const example = `[alerts.NAME] with exec = "/etc/haven/alert.sh" or email = ["ops@example.org"] below it`
	t, ok := f.subtable("alerts", example)
	if !ok {
		return nil
	}
	var alerts []Alert
	for _, name := range t.keys() {
		if nested, ok := t.subtable(name, strings.Replace(example, "NAME", quoteKey(name), 1)); ok {
			alerts = append(alerts, f.readAlert(name, nested))
		}
	}
	return alerts
}

func (f *fileReader) readAlert(name string, t table) Alert {
	a := Alert{Name: name, Line: f.doc.keyAt(t.path...).Line}
	alertKeys.read(t, &a)
	invalidExec := t.has("exec") && len(a.Exec) == 0
	invalidEmail := t.has("email") && len(a.Email) == 0
	invalidWebhook := t.has("webhook") && a.Webhook == "" && t.values["webhook"] != ""
	if invalidExec || invalidEmail || invalidWebhook {
		f.suppressed[noRecipientMessage(name)] = true // the invalid key has been reported
	}
	for _, key := range []string{"from", "smtp", "tls", "user", "password_file"} {
		if t.has(key) && !t.has("email") {
			t.fail(t.keyAt(key), fmt.Sprintf("%s of alert %q is a mail setting, but the alert has no email", key, name),
				`email = ["ops@example.org"], or leave it out`)
		}
	}
	return a
}

// sendsMail reports whether the keys about mail apply.
func sendsMail(a *Alert) bool { return len(a.Email) > 0 }

func (t table) events(key string) []AlertKind {
	words := oneOrMore(`events = ["group", "node"]`)(t, key)
	return mapSlice(words, func(word string) AlertKind { return AlertKind(word) })
}

func formatEvents(kinds []AlertKind) string { return quoteList(mapSlice(kinds, sprint[AlertKind])) }

func noRecipientMessage(name string) string {
	return fmt.Sprintf("alert %q has no exec, email or webhook: it has no recipient", name)
}

func (v *validator) validateAlerts() {
	names := map[string]string{}
	for i := range v.cluster.Alerts {
		a := &v.cluster.Alerts[i]
		where := v.at("alerts", a.Name)
		if i == maxAlerts {
			v.fail(where, fmt.Sprintf("there are more than %d alerts", maxAlerts), "one program that routes the alerts, or several addresses in one email")
		}
		v.validateSectionName(where, "an alert", a.Name, names)
		if len(a.Exec)+len(a.Email) == 0 && !a.HasWebhook() {
			v.fail(where, noRecipientMessage(a.Name), `exec = "/etc/haven/alert.sh", email = ["ops@example.org"], or webhook_file = "/etc/haven/chat.url"`)
		}
		if len(a.Exec) > 0 && (!path.IsAbs(a.Exec[0]) || path.Clean(a.Exec[0]) != a.Exec[0]) {
			fix := `exec = ["/path/of/program", "argument"]: use a list for arguments, because no shell is involved`
			v.fail(v.at("alerts", a.Name, "exec"), fmt.Sprintf("%q is not the absolute path of a program", a.Exec[0]), fix)
		} else if len(a.Exec) == 1 && strings.Contains(a.Exec[0], " ") {
			v.warn(v.at("alerts", a.Name, "exec"), fmt.Sprintf("alert %q runs the program %q, whose name contains a space", a.Name, a.Exec[0]),
				fmt.Sprintf("exec = %s, if these are a program and its arguments", quoteList(strings.Fields(a.Exec[0]))))
		}
		for _, arg := range a.Exec {
			if strings.ContainsRune(arg, 0) {
				v.fail(v.at("alerts", a.Name, "exec"), "exec has a zero byte in it", "leave it out: arguments cannot contain one")
			}
		}
		v.validateAlertMail(a)
		v.validateAlertWebhook(a)
		v.validateAlertEvents(a)
		v.add(alertKeys.check(a, fmt.Sprintf("alert %q", a.Name), v.below("alerts", a.Name)))
	}
}

func (v *validator) validateAlertMail(a *Alert) {
	for i, text := range a.Email {
		where := v.at("alerts", a.Name, "email", fmt.Sprintf("[%d]", i))
		if !isMailbox(text) {
			v.fail(where, fmt.Sprintf("%q is not a mail address", text), `"ops@example.org"; without a display name`)
		} else if slices.Contains(a.Email[:i], text) {
			v.fail(where, fmt.Sprintf("alert %q has the address %s twice", a.Name, text), "each address once")
		}
	}
	if a.From != "" && !isMailbox(a.From) {
		v.fail(v.at("alerts", a.Name, "from"), fmt.Sprintf("%q is not a mail address", a.From), `from = "haven@example.org"`)
	}
	if len(a.Email) == 0 {
		return
	}
	if host, port, err := net.SplitHostPort(a.SMTP); err != nil || !isHost(host) || !isPort(port) {
		v.fail(v.at("alerts", a.Name, "smtp"), fmt.Sprintf("%q is not a mail server", a.SMTP),
			`smtp = "host:port", as in "mail.example.org:25"; "localhost:25" by default`)
	}
	where := v.at("alerts", a.Name, "user")
	insecure := a.TLS == TLSNone || a.TLS == TLSOffered
	switch {
	case (a.User == "") != (a.PasswordFile == ""):
		v.fail(v.firstPlace([]string{"alerts", a.Name, "user"}, []string{"alerts", a.Name, "password_file"}),
			fmt.Sprintf("alert %q has only one of user and password_file", a.Name), `both, or neither for a server without a login`)
	case a.PasswordFile != "" && !path.IsAbs(a.PasswordFile):
		v.fail(v.at("alerts", a.Name, "password_file"), fmt.Sprintf("%q is not an absolute path", a.PasswordFile), `password_file = "/etc/haven/smtp.pass"`)
	case a.User != "" && insecure && !hasLocalSMTP(a):
		v.fail(where, fmt.Sprintf("alert %q would send its password to %s over an insecure connection", a.Name, a.SMTP),
			`tls = "required", the default; or "implicit"`)
	}
}

// hasLocalSMTP reports whether the mail server is on the same machine.
func hasLocalSMTP(a *Alert) bool {
	host, _, _ := net.SplitHostPort(a.SMTP)
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}

func (v *validator) validateAlertEvents(a *Alert) {
	words := mapSlice(AlertKinds, sprint[AlertKind])
	for i, kind := range a.Events {
		where := v.at("alerts", a.Name, "events", fmt.Sprintf("[%d]", i))
		if !slices.Contains(AlertKinds, kind) {
			fix := "the events are " + strings.Join(words, ", ") + "; all of them by default"
			if suggestion := Nearest(string(kind), words); suggestion != "" {
				fix = fmt.Sprintf("did you mean %q? %s", suggestion, fix)
			}
			v.fail(where, fmt.Sprintf("unknown event %q", kind), fix)
		} else if slices.Contains(a.Events[:i], kind) {
			v.fail(where, fmt.Sprintf("alert %q lists the event %q twice", a.Name, kind), "each once")
		}
	}
}

// isMailbox reports whether text is a bare mail address that any mail server accepts.
func isMailbox(text string) bool {
	a, err := mail.ParseAddress(text)
	if err != nil || a.Name != "" || a.Address != text || len(text) > 254 {
		return false
	}
	return !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`<>"(),;:\`, r) })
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
