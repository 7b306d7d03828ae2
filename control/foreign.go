package control

import (
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"haven/cluster"
)

// ours answers only who means this daemon. `ssh -L 8080:/run/haven/haven.sock n1` puts the
// API on a port of a laptop, where every web page that is open there could ask it: such a
// page gives itself away by its Origin, by a form's Content-Type, or, where its own name was
// made to lead here (DNS rebinding), by the Host.
func ours(h http.Handler) http.Handler {
	origin := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asks := *r
		if r.URL.Path != "/" { // a link may lead to the page; the rest is work for the nodes, whoever can read the answer
			asks.Method = http.MethodPost
		}
		kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		switch {
		case r.Host != "haven" && !meant(r.Host): // with a port it would be a browser's, and a neighbour may call himself so
			refuse(w, http.StatusMisdirectedRequest, cluster.CodeNoPermission, fmt.Sprintf("this daemon is not called %q: ask http://localhost or http://haven", r.Host))
		case origin.Check(&asks) != nil:
			refuse(w, http.StatusForbidden, cluster.CodeNoPermission, "a web page from elsewhere asks and orders nothing here")
		case kind != "" && kind != "application/json":
			refuse(w, http.StatusUnsupportedMediaType, cluster.CodeUsage, fmt.Sprintf("the request has the Content-Type %s, and needs application/json", kind))
		default:
			h.ServeHTTP(w, r)
		}
	})
}

// meant reports whether a Host is an address, localhost or one of these names: none that
// somebody else can make lead here.
func meant(host string, names ...string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil || host == "" || strings.EqualFold(host, "localhost") ||
		slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(host, name) })
}
