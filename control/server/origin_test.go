package server_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/control/controltest"
	"haven/control/server"
)

// The socket may be forwarded to a TCP port on a machine with a browser. Pages from other
// sites must not reach the API that way.
func TestForeignPagesAreRefused(t *testing.T) {
	d := controltest.New(healthy())
	requested := 0
	d.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) {
		requested++
		return api.RequestResult{}, nil
	}
	socket := controltest.Serve(t, d, server.NewJournal(10))
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	defer client.CloseIdleConnections()
	const form, body = "application/x-www-form-urlencoded", "application/json"
	for _, x := range []struct {
		name, method, host, kind string
		header                   [2]string
		want                     int
	}{
		{"haven and curl", "POST", "haven", body, [2]string{}, 200},
		{"by a forwarded port", "POST", "localhost:8080", body, [2]string{}, 200},
		{"by an address", "GET", "[::1]:8080", "", [2]string{}, 200},
		{"a page of the same origin", "POST", "localhost:8080", body, [2]string{"Origin", "http://localhost:8080"}, 200},
		{"another page's script", "POST", "localhost:8080", body, [2]string{"Origin", "https://example.org"}, 403},
		{"a script from another port", "POST", "localhost:8080", body, [2]string{"Origin", "http://localhost:3000"}, 403},
		{"another page's picture", "GET", "localhost:8080", "", [2]string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"a page in a sandbox", "POST", "localhost:8080", body, [2]string{"Origin", "null"}, 403},
		{"marked cross-site by the browser", "POST", "localhost:8080", body, [2]string{"Sec-Fetch-Site", "cross-site"}, 403},
		{"a form, from an old browser", "POST", "localhost:8080", form, [2]string{}, 415},
		{"a form that is plain text", "POST", "localhost:8080", "text/plain", [2]string{}, 415},
		{"DNS rebinding", "POST", "example.org:8080", body, [2]string{"Origin", "http://example.org:8080"}, 421},
		{"a neighbour that calls itself haven", "POST", "haven:8080", body, [2]string{"Origin", "http://haven:8080"}, 421},
		{"DNS rebinding, read only", "GET", "example.org:8080", "", [2]string{}, 421},
	} {
		path, before := "/v1/status", requested
		if x.method == "POST" {
			path = "/v1/orders"
		}
		r, err := http.NewRequestWithContext(t.Context(), x.method, "http://haven"+path, strings.NewReader(`{"verb":"stop","group":"web"}`))
		if err != nil {
			t.Fatal(err)
		}
		r.Host = x.host
		for name, value := range map[string]string{"Content-Type": x.kind, x.header[0]: x.header[1]} {
			if value != "" {
				r.Header.Set(name, value)
			}
		}
		response, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != x.want {
			t.Errorf("%s: %d, want %d", x.name, response.StatusCode, x.want)
		}
		if carried := requested > before; carried != (x.want == 200 && x.method == "POST") {
			t.Errorf("%s: the order was carried out: %t", x.name, carried)
		}
	}
}
