package config

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"strings"
)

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
	invalid := errors.New("it is not a URL that begins with https:// or http://")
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

func (v *validator) validateAlertWebhook(a *Alert) {
	file := v.at("alerts", a.Name, "webhook_file")
	switch {
	case a.Webhook != "" && a.WebhookFile != "":
		v.fail(file, fmt.Sprintf("alert %q has both webhook and webhook_file", a.Name), "one of them; a second alert for a second URL")
	case a.WebhookFile != "" && !path.IsAbs(a.WebhookFile):
		v.fail(file, fmt.Sprintf("webhook_file of alert %q is not an absolute path", a.Name), `webhook_file = "/etc/haven/chat.url"`)
	case a.Webhook != "":
		if _, err := a.WebhookURL(); err != nil {
			v.fail(v.at("alerts", a.Name, "webhook"), fmt.Sprintf("alert %q cannot use its webhook, because %v", a.Name, err),
				"the address that the receiver has given you, with %20 for a space")
		}
	}
}
