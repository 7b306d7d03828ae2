package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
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
	// Webhook is a URL that gets each event as JSON. The URL is a secret. Alternatively WebhookFile holds the URL, and
	// is read for every event.
	Webhook     string `json:"webhook,omitempty"`
	WebhookFile string `json:"webhook_file,omitempty"`

	Events []AlertKind `json:"events,omitempty"` // empty: all
	// Director limits the alert to the events of one director; empty: no limit. Only an ldirectord.cf sets this field,
	// because its mails belong to a virtual service.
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
	AlertRequest       AlertKind = "order"         // operators' requests
)

// AlertKinds lists every AlertKind.
var AlertKinds = []AlertKind{AlertGroup, AlertNode, AlertQuorum, AlertFencing, AlertCheck, AlertServer, AlertDirector,
	AlertConfiguration, AlertRequest}

// AlertLevel is the severity of an event.
type AlertLevel string

// The levels, from lowest to highest.
const (
	AlertInfo  AlertLevel = "info"
	AlertWarn  AlertLevel = "warn"
	AlertError AlertLevel = "error"
)

// AlertLevels lists every level, from lowest to highest.
var AlertLevels = []AlertLevel{AlertInfo, AlertWarn, AlertError}

// AtLeast reports whether l is at least as severe as lowest.
func (l AlertLevel) AtLeast(lowest AlertLevel) bool {
	return slices.Index(AlertLevels, l) >= slices.Index(AlertLevels, lowest)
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

// Defaults of an alert.
const (
	DefaultSMTP         = "localhost:25"
	DefaultAlertTimeout = 30 * time.Second
)

const smtpsPort = 465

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

// HasWebhook reports whether the alert posts its events to a URL.
func (a *Alert) HasWebhook() bool { return a.Webhook != "" || a.WebhookFile != "" }

// WebhookURL returns Webhook, or reads WebhookFile. Its errors never quote the URL.
func (a *Alert) WebhookURL() (*url.URL, error) {
	if a.WebhookFile == "" {
		return parseWebhook(a.Webhook)
	}
	text, err := ReadSecret(a.WebhookFile)
	if err != nil {
		return nil, err
	}
	u, err := parseWebhook(strings.TrimSpace(text))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", a.WebhookFile, err)
	}
	return u, nil
}

func parseWebhook(text string) (*url.URL, error) {
	invalid := errors.New("it must begin with https:// or http://")
	u, err := url.Parse(text)
	if err != nil {
		return nil, invalid
	}
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	if !isHTTP || u.Hostname() == "" || strings.ContainsAny(text, ` "'\`) {
		return nil, invalid
	}
	return u, nil
}
