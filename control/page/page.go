// Package page is the read-only status page for the browser: the problems, the groups by nodes, and recent events. It
// works without JavaScript; page.js only keeps details open across a refresh. The daemon serves the page on its sockets
// and, if configured, on a TCP port.
package page

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"maps"
	"net/http"
	"sync"
	"time"

	"haven/agents/ipvs/director/status"
	"haven/control"
)

const (
	writeTimeout = 5 * time.Second // for a client to take the page
	maxAge       = time.Second     // how long a rendered page is cached
)

//go:embed page.css
var style string

//go:embed page.js
var script string

// policy lets a browser load and run nothing but the page's own style and script.
var policy = "default-src 'none'; img-src data:; style-src " + hashSource(style) + "; script-src " + hashSource(script) +
	"; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// hashSource returns the hash-source (CSP Level 3, 2.3.1) that allows exactly this inline text.
func hashSource(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// Source is where the page gets its facts. All fields are required, and the functions must be safe
// for concurrent use.
type Source struct {
	Report    func() control.Report
	History   func() []control.Record // oldest first
	Directors func() []status.Director
	Now       func() time.Time // the result's time zone is used for all times on the page
}

// New returns the handler of the whole page, for the control socket. See also Redacted and Public.
func New(s Source) http.Handler { return &handler{Source: s, cache: map[options]rendered{}} }

type handler struct {
	Source

	mu    sync.Mutex
	cache map[options]rendered
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	html := h.render(parseOptions(r.URL.Query()))
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	header := w.Header()
	header.Set("Content-Type", "text/html; charset=utf-8")
	header.Set("Cache-Control", "no-store")
	header.Set("Content-Security-Policy", policy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	_, _ = w.Write(html) // fails only if the client has gone
}

// rendered is a rendered page, cached for maxAge. The daemon runs at top priority, so readers must not be able to keep
// the daemon busy.
type rendered struct {
	made time.Time
	html []byte
}

func (h *handler) render(c options) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.Now()
	maps.DeleteFunc(h.cache, func(_ options, p rendered) bool { return now.Sub(p.made) >= maxAge })
	if p, ok := h.cache[c]; ok {
		return p.html
	}
	html := []byte(renderView(newView(h.Source, c)))
	h.cache[c] = rendered{now, html}
	return html
}
