package alerts

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"haven/config"
)

// maxRetryAfter limits the pause that a receiver can ask for: all later events wait too.
const maxRetryAfter = 5 * time.Minute

// webhook posts each event as JSON. Whoever knows the URL can post too, so errors name only the host. Errors quote
// nothing of an answer, which may repeat the request.
type webhook struct {
	sender
	alert config.Alert
	roots *x509.CertPool // nil: the system's
}

func (h *webhook) send(ctx context.Context, events []Event, _ map[string]bool) error {
	u, err := h.alert.WebhookURL()
	if err != nil {
		return err
	}
	for _, e := range events {
		if err := h.post(ctx, u, h.body(e)); err != nil {
			return err
		}
	}
	return nil
}

func (h *webhook) post(ctx context.Context, u *url.URL, body []byte) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return permanentError{fmt.Errorf("invalid URL for the webhook at %s", u.Host)}
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "haven")
	if u.User != nil {
		password, _ := u.User.Password()
		r.SetBasicAuth(u.User.Username(), password)
	}

	// An http.Client would follow redirects, and put the URL into its errors. Alerts are rare, so no connection
	// is kept.
	transport := &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		OnProxyConnectResponse: checkProxyResponse,
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: 64 << 10,
		TLSClientConfig:        &tls.Config{RootCAs: h.roots},
		TLSHandshakeTimeout:    h.alert.Timeout,
	}
	defer transport.CloseIdleConnections() // this also ends a dial that has timed out
	response, err := transport.RoundTrip(r)
	switch {
	case err == nil:
		response.Body.Close()
		return responseError(u.Host, response)
	case ctx.Err() != nil:
		return fmt.Errorf("the webhook at %s timed out after %s",
			u.Host, config.FormatDuration(h.alert.Timeout))
	case errors.As(err, new(*net.OpError)), errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, new(proxyError)):
		return fmt.Errorf("the webhook at %s is unreachable: %w", u.Host, err)
	}
	return fmt.Errorf("the webhook at %s sent no valid %s response; check the port", u.Host, u.Scheme)
}

// proxyError is the status with which a proxy has refused a connection.
type proxyError int

func (e proxyError) Error() string { return "the proxy returned " + statusText(int(e)) }

func checkProxyResponse(_ context.Context, _ *url.URL, _ *http.Request, response *http.Response) error {
	if response.StatusCode != http.StatusOK {
		return proxyError(response.StatusCode)
	}
	return nil
}

func statusText(code int) string {
	return strings.TrimSpace(fmt.Sprint(code, " ", http.StatusText(code)))
}

// responseError returns the error for a response's status, or nil on success.
func responseError(host string, response *http.Response) error {
	code := response.StatusCode
	err := fmt.Errorf("the webhook at %s returned %s", host, statusText(code))
	switch {
	case code/100 == 2:
		return nil
	case code/100 == 3:
		return permanentError{fmt.Errorf("%w; redirects are not followed, so configure the final URL", err)}
	case code/100 == 5, code == http.StatusRequestTimeout, code == http.StatusTooManyRequests:
		return deferredError{err, parseRetryAfter(response.Header.Get("Retry-After"))}
	}
	return permanentError{fmt.Errorf("%w; check the URL", err)}
}

// parseRetryAfter reads seconds or a date (RFC 9110, 10.2.3). Anything else is 0.
func parseRetryAfter(text string) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if date, err := http.ParseTime(text); err == nil {
		return min(time.Until(date), maxRetryAfter)
	}
	return 0
}

// chatMarkup keeps a program's output from becoming a link or a mention in Slack.
var chatMarkup = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// body returns the JSON that a program gets, except for two keys that Slack and Mattermost interpret: they
// display "text", and expect a list in "fields".
func (h *webhook) body(e Event) []byte {
	p := e.payload(h.sender)
	message := p.Text
	p.Text = chatMarkup.Replace(e.chatText(h.sender))
	p.Fields = nil
	return mustMarshal(struct {
		payload
		Message string            `json:"message"`
		Details map[string]string `json:"details,omitempty"`
	}{p, message, e.Fields})
}
