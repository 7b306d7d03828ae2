package alerts

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/config"
)

func post(ctx context.Context, a config.Alert, roots *x509.CertPool) error {
	a.Timeout = time.Minute
	e := Event{Kind: config.AlertGroup, What: "moved", Level: config.AlertWarn, Group: "web", Text: "web <!here>", At: time.Unix(0, 0).UTC(),
		Fields: map[string]string{"from": "n1"}}
	return (&webhook{sender{"office", "n2", "chat"}, a, roots}).send(ctx, []Event{e}, nil)
}

func TestWebhookPosts(t *testing.T) {
	got := make(chan string, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		body, _ := io.ReadAll(r.Body)
		got <- strings.Join([]string{r.Method, r.RequestURI, user, password, r.Header.Get("Content-Type"), string(body)}, " ")
	}))
	server.Config.ErrorLog = stdlog.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	a := config.Alert{WebhookFile: filepath.Join(t.TempDir(), "url")}
	if err := os.WriteFile(a.WebhookFile, []byte("https://me:CANARY@"+server.Listener.Addr().String()+"/CANARY?a=b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	if err := post(t.Context(), a, roots); !errors.As(err, new(x509.UnknownAuthorityError)) || strings.Contains(err.Error(), "CANARY") {
		t.Fatalf("with an unknown certificate: %v", err)
	}
	roots.AddCert(server.Certificate())
	if err := post(t.Context(), a, roots); err != nil {
		t.Fatal(err)
	}
	want := `POST /CANARY?a=b me CANARY application/json {"cluster":"office","sender":"n2","alert":"chat","kind":"group","event":"moved",` +
		`"level":"warn","group":"web","text":"[office via n2] WARN: web \u0026lt;!here\u0026gt;","time":"1970-01-01T00:00:00Z",` +
		`"resolved":false,"headline":"web \u003c!here\u003e","message":"web \u003c!here\u003e","details":{"from":"n1"}}`
	if got := <-got; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestWebhookErrorsKeepTheURL(t *testing.T) {
	for _, x := range []struct {
		answer    string
		permanent bool
		after     time.Duration
	}{
		{"HTTP/1.1 404 CANARY\r\n\r\nCannot POST /CANARY", true, 0},
		{"HTTP/1.1 307 x\r\nLocation: /again/CANARY\r\n\r\n", true, 0},
		{"HTTP/1.1 429 x\r\nRetry-After: 7\r\n\r\n", false, 7 * time.Second},
		{"HTTP/1.1 503 x\r\nRetry-After: Fri, 31 Dec 2999 23:59:59 GMT\r\n\r\n", false, maxRetryAfter},
		{"POST /CANARY HTTP/1.1\r\n\r\n", false, 0},
		{"", false, 0},
		{"silence", false, 0},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, _ = io.Copy(io.Discard, r.Body); r.URL.Path != "/CANARY" {
				t.Error("a redirect is followed")
			}
			if x.answer == "silence" {
				cancel()
				<-r.Context().Done()
			} else if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
				fmt.Fprint(c, x.answer)
				c.Close()
			}
		}))
		err := post(ctx, config.Alert{Webhook: server.URL + "/CANARY"}, nil)
		later, _ := errors.AsType[deferredError](err)
		if err == nil || strings.Contains(err.Error(), "CANARY") || errors.As(err, new(permanentError)) != x.permanent || later.after != x.after {
			t.Errorf("%q: %#v: %[2]v", x.answer, err)
		}
		server.Close()
		cancel()
	}
}

func TestRetryWaitsAsAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tries []time.Duration
		began := time.Now()
		d := &dispatcher{retries: retryDelays, timeout: time.Second, log: slog.New(slog.DiscardHandler)}
		d.send = func(context.Context, []Event, map[string]bool) error {
			tries = append(tries, time.Since(began)/time.Second)
			return deferredError{errors.New("later"), 20 * time.Second}
		}
		d.deliver(t.Context(), []Event{{}})
		if !slices.Equal(tries, []time.Duration{0, 20, 40, 100, 280}) || d.failed != 1 {
			t.Errorf("tries after %d seconds; %d failed", tries, d.failed)
		}
	})
}
