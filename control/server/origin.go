package server

import (
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"haven/cluster/api"
)

// sameOrigin rejects requests from foreign web pages. `ssh -L 8080:/run/haven/haven-read.sock n1` exposes the API on a
// laptop's port, where any open page could call the API. Such a request is recognised by its Origin, by a form's
// Content-Type or, after DNS rebinding, by its Host.
func sameOrigin(h http.Handler) http.Handler {
	origin := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		checked := *r
		if r.URL.Path != "/" { // links to the page are fine; any other GET causes work, so check it like a POST
			checked.Method = http.MethodPost
		}
		kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		switch {
		case r.Host != "haven" && !TrustedHost(r.Host): // "haven:PORT" comes from a browser, and another host may claim that name
			writeError(w, http.StatusMisdirectedRequest, api.CodeNoPermission,
				fmt.Sprintf("invalid Host header %q: use http://localhost or http://haven", r.Host))
		case origin.Check(&checked) != nil:
			writeError(w, http.StatusForbidden, api.CodeNoPermission, "cross-origin requests are not allowed")
		case kind != "" && kind != "application/json":
			writeError(w, http.StatusUnsupportedMediaType, api.CodeUsage,
				fmt.Sprintf("unsupported Content-Type %s: expected application/json", kind))
		default:
			h.ServeHTTP(w, r)
		}
	})
}

// TrustedHost reports whether host is an address, localhost or one of names, so that an attacker
// cannot have rebound it.
func TrustedHost(host string, names ...string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if host == "" || strings.EqualFold(host, "localhost") {
		return true
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(host, name) })
}
