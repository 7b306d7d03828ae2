package page

import (
	"fmt"
	"net/http"

	"haven/agents/ipvs/director/status"
	"haven/control"
	"haven/control/server"
)

// Redacted returns the handler of the page for read-only users: filtered by server.Redact, and throttled.
func Redacted(all Source) http.Handler {
	s := all
	s.Report = func() control.Report { return server.Redact(all.Report()) }
	s.History = func() []control.Record { return server.Redact(all.History()) }
	s.Directors = func() []status.Director { return server.Redact(all.Directors()) }
	return server.Throttle(New(s))
}

// Public returns the handler for unauthenticated readers: the Redacted page, and api below /v1.
// To prevent DNS rebinding, it refuses host names other than localhost and names, which must be safe for
// concurrent use.
func Public(all Source, api http.Handler, names func() []string) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", Redacted(all))
	mux.Handle("GET /v1/", api)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !server.TrustedHost(r.Host, names()...) {
			http.Error(w, fmt.Sprintf("Unknown host name %q. Open the page by the node's IP address or node name, "+
				"or add this name to page_names in haven.toml.", r.Host), http.StatusMisdirectedRequest)
			return
		}
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		mux.ServeHTTP(w, r)
	})
}
