package checks

import (
	"bufio"
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"haven/config"
)

// site starts a web server with the test pages. The channel receives its requests.
func site(secure bool, t *testing.T) (*httptest.Server, netip.AddrPort, chan *http.Request) {
	t.Helper()
	asked := make(chan *http.Request, 100)
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { http.Error(w, "nothing here", http.StatusNotFound) })
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "home") })
	mux.HandleFunc("/test.html", func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "<h1>Test Page</h1>") })
	mux.HandleFunc("/long", func(w http.ResponseWriter, r *http.Request) {
		for range 500 {
			io.WriteString(w, strings.Repeat("x", 999)+"\n") // chunked
		}
		io.WriteString(w, "the end")
	})
	mux.HandleFunc("/empty", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusNoContent) })
	mux.HandleFunc("/busy", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	mux.HandleFunc("/loop", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/loop", http.StatusFound) })
	mux.HandleFunc("/near", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "test.html", http.StatusFound) })
	mux.HandleFunc("/named", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "http://www.example.com/test.html")
		w.WriteHeader(http.StatusMovedPermanently)
	})
	mux.HandleFunc("/elsewhere", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "ftp://example.com/", http.StatusFound)
	})
	mux.HandleFunc("/search/", func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.URL.Path+r.URL.RawQuery) })
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked <- r
		mux.ServeHTTP(w, r)
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	if secure {
		s.StartTLS()
	} else {
		s.Start()
	}
	t.Cleanup(s.Close)
	return s, s.Listener.Addr().(*net.TCPAddr).AddrPort(), asked
}

func TestHTTP(t *testing.T) {
	_, to, asked := site(false, t)
	page := "<h1>Test Page</h1>"
	for _, test := range []struct {
		name   string
		check  config.HealthCheck
		reason string
	}{
		{"the root", config.HealthCheck{}, ""},
		{"a page", config.HealthCheck{Path: "/test.html"}, ""},
		{"a path without its slash", config.HealthCheck{Path: "test.html"}, ""},
		{"a path with a space and a letter", config.HealthCheck{Path: "/search/a é?q=a b", Expect: "/search/a éq=a%20b"}, ""},
		{"no such page", config.HealthCheck{Path: "/none"}, "status 404 Not Found"},
		{"two pages", config.HealthCheck{Path: "/test.html", Expect: "Test", Also: []config.Page{{Path: "/empty"}}}, ""},
		{"the second page fails", config.HealthCheck{Path: "/test.html", Also: []config.Page{{Path: "/none"}}}, "/none: status 404 Not Found"},
		{"404 is wanted", config.HealthCheck{Path: "/none", Status: []string{"200-299", "404"}}, ""},
		{"not 200", config.HealthCheck{Status: []string{"204"}}, "status 200 OK"},
		{"busy", config.HealthCheck{Path: "/busy"}, "status 503 Service Unavailable"},
		{"no content", config.HealthCheck{Path: "/empty"}, ""},
		{"no content with the text", config.HealthCheck{Path: "/empty", Expect: "x"}, `the page, an empty answer, does not contain "x"`},
		{"head", config.HealthCheck{Path: "/test.html", Method: "head"}, ""},
		{"text", config.HealthCheck{Path: "/test.html", Expect: "Test Page"}, ""},
		{"other text", config.HealthCheck{Path: "/test.html", Expect: "Rest Page"}, `the page, "<h1>Test Page</h1>", does not contain "Rest Page"`},
		{"pattern", config.HealthCheck{Path: "/test.html", Match: `^<h1>T\w+`}, ""},
		{"other pattern", config.HealthCheck{Path: "/test.html", Match: `^T\w+`}, `the page, "<h1>Test Page</h1>", does not match "^T\\w+"`},
		{"both", config.HealthCheck{Path: "/test.html", Match: `Test`, Expect: "Page"}, ""},
		{"both, with the wrong text", config.HealthCheck{Path: "/test.html", Match: `Test`, Expect: "page"},
			`the page, "<h1>Test Page</h1>", does not contain "page"`},
		{"sha256", config.HealthCheck{Path: "/test.html", Digest: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(page)))}, ""},
		{"md5", config.HealthCheck{Path: "/test.html", Digest: fmt.Sprintf("md5:%X", md5.Sum([]byte(page)))}, ""},
		{"another digest", config.HealthCheck{Path: "/", Digest: fmt.Sprintf("md5:%x", md5.Sum([]byte(page)))},
			fmt.Sprintf("the page digest does not match: got %x", md5.Sum([]byte("home")))},
		{"all of it", config.HealthCheck{Path: "/test.html", Match: "<h1>", Expect: "Page", Digest: fmt.Sprintf("md5:%x", md5.Sum([]byte(page)))}, ""},
		{"the end of a long page", config.HealthCheck{Path: "/long", Expect: "the end"}, ""},
		{"the end of a long page as a pattern", config.HealthCheck{Path: "/long", Match: "x\nthe end$"}, ""},
		{"a redirect is no answer", config.HealthCheck{Path: "/near"}, "status 302 Found"},
		{"a redirect is an answer", config.HealthCheck{Path: "/near", Status: []string{"302"}}, ""},
		{"a redirect is followed", config.HealthCheck{Path: "/near", Redirects: true, Expect: "Test"}, ""},
		{"a redirect to the check's host", config.HealthCheck{Path: "/named", Redirects: true, Host: "www.example.com", Expect: "Test"}, ""},
		{"redirect loop", config.HealthCheck{Path: "/loop", Redirects: true}, "redirected more than 7 times"},
		{"away from HTTP", config.HealthCheck{Path: "/elsewhere", Redirects: true}, `redirected to "ftp://example.com/": only http and https are followed`},
	} {
		t.Run(test.name, func(t *testing.T) {
			test.check.Type = config.CheckHTTP
			wantResult(t, once(t, to, test.check), test.reason)
		})
	}
	for len(asked) > 0 {
		<-asked
	}
	once(t, to, config.HealthCheck{Type: config.CheckHTTP})
	if r := <-asked; r.Host != to.String() || r.Method != "GET" || r.ProtoMajor != 1 || !r.Close {
		t.Errorf("asked %s of %s, to be closed: %v", r.Method, r.Host, r.Close)
	}
	once(t, to, config.HealthCheck{Type: config.CheckHTTP, Host: "www.example.com", Source: netip.MustParseAddr("127.0.0.77")})
	if r := <-asked; r.Host != "www.example.com" || !strings.HasPrefix(r.RemoteAddr, "127.0.0.77:") {
		t.Errorf("asked for %s from %s", r.Host, r.RemoteAddr)
	}
}

// Read-only users see the Cause of a failed check. It must say what has failed, and not quote the server.
func TestCauseDoesNotQuoteTheServer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/broken" {
			w.WriteHeader(http.StatusBadGateway)
		}
		_, _ = io.WriteString(w, "CANARY")
	}))
	defer server.Close()
	wantCause := func(check config.HealthCheck, cause string) {
		t.Helper()
		check.Type = config.CheckHTTP
		v := once(t, netip.MustParseAddrPort(server.Listener.Addr().String()), check)
		if v.OK || !strings.Contains(v.Cause, cause) || strings.Contains(v.Cause, "CANARY") {
			t.Errorf("%+v, want the cause %q", v, cause)
		}
	}
	wantCause(config.HealthCheck{Path: "/broken"}, "502")
	wantCause(config.HealthCheck{Expect: "fine"}, "")
	server.Close()
	wantCause(config.HealthCheck{}, "connection refused")
}

func TestHTTPS(t *testing.T) {
	s, to, asked := site(true, t)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	check := func(change func(*config.HealthCheck)) Result {
		c := config.HealthCheck{Type: config.CheckHTTPS, Path: "/test.html", Expect: "Test"}
		change(&c)
		return once(t, to, c)
	}
	wantResult(t, check(func(c *config.HealthCheck) {}), "") // no verification by default
	wantResult(t, check(func(c *config.HealthCheck) { c.Verify, c.CA = true, ca }), "")
	wantResult(t, check(func(c *config.HealthCheck) { c.Verify, c.CA, c.Host = true, ca, "example.com:444" }), "")
	wantResult(t, check(func(c *config.HealthCheck) {
		c.Verify, c.CA, c.Host, c.ServerName = true, ca, "www.haven.test", "example.com"
	}), "")
	if v := check(func(c *config.HealthCheck) { c.Verify, c.CA, c.Host = true, ca, "www.haven.test" }); v.OK || !strings.Contains(v.Reason, "www.haven.test") {
		t.Errorf("another name: %+v", v)
	}
	if v := check(func(c *config.HealthCheck) { c.Verify = true }); v.OK || !strings.Contains(v.Reason, "unknown authority") {
		t.Errorf("an unknown authority: %+v", v)
	}
	for len(asked) > 0 {
		<-asked
	}
	check(func(c *config.HealthCheck) { c.ServerName = "sni.example.com" })
	if r := <-asked; r.TLS.ServerName != "sni.example.com" {
		t.Errorf("asked for %q", r.TLS.ServerName)
	}
	// An https check of a plain server, and an http check of a TLS server.
	_, plain, _ := site(false, t)
	if v := once(t, plain, config.HealthCheck{Type: config.CheckHTTPS}); v.OK || !strings.HasPrefix(v.Reason, "TLS: ") {
		t.Errorf("https check of a server without TLS: %+v", v)
	}
	if v := once(t, to, config.HealthCheck{Type: config.CheckHTTP}); v.OK || v.Reason != "status 400 Bad Request" {
		t.Errorf("http check of a server with TLS: %+v", v)
	}
}

// A redirect from http to https with the same host name goes to the same real server.
func TestRedirectToHTTPS(t *testing.T) {
	_, secure, asked := site(true, t)
	plain := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, fmt.Sprintf("https://www.haven.test:%d/test.html", secure.Port()), http.StatusMovedPermanently)
	}))
	defer plain.Close()
	to := plain.Listener.Addr().(*net.TCPAddr).AddrPort()
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckHTTP, Host: "www.haven.test", Redirects: true, Expect: "Test"}), "")
	if r := <-asked; r.TLS == nil || r.TLS.ServerName != "www.haven.test" {
		t.Errorf("followed with %+v", r.TLS)
	}
	// A redirect to an IP address connects to that address.
	_, there, asked := site(false, t)
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://"+there.String()+"/test.html", http.StatusFound)
	}))
	defer other.Close()
	wantResult(t, once(t, other.Listener.Addr().(*net.TCPAddr).AddrPort(),
		config.HealthCheck{Type: config.CheckHTTP, Host: "a.haven.test", Redirects: true, Expect: "Test"}), "")
	if r := <-asked; r.Host != there.String() {
		t.Errorf("asked for %s", r.Host)
	}
}

func TestHTTPProxy(t *testing.T) {
	_, to, asked := site(false, t)
	_, secure, _ := site(true, t)
	received := make(chan string, 10)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received <- r.Method + " " + r.RequestURI
		if r.Method == http.MethodConnect {
			there, err := net.Dial("tcp", r.Host)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			w.WriteHeader(http.StatusOK)
			here, received, err := http.NewResponseController(w).Hijack()
			if err != nil {
				return
			}
			go func() { io.Copy(there, received); there.Close() }() // the first byte may be buffered already
			io.Copy(here, there)
			here.Close()
			return
		}
		r.RequestURI, r.URL.Host = "", to.String()
		answer, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer answer.Body.Close()
		w.WriteHeader(answer.StatusCode)
		io.Copy(w, answer.Body)
	}))
	defer proxy.Close()
	at := strings.TrimPrefix(proxy.URL, "http://")
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckHTTP, Proxy: at, Host: "www.haven.test", Path: "/test.html", Expect: "Test"}), "")
	if r := <-asked; r.Host != "www.haven.test" {
		t.Errorf("the server was asked for %s", r.Host)
	}
	wantResult(t, once(t, secure, config.HealthCheck{Type: config.CheckHTTPS, Proxy: at, Path: "/test.html", Expect: "Test"}), "")
	closedPort := netip.AddrPortFrom(to.Addr(), 1)
	wantResult(t, once(t, closedPort, config.HealthCheck{Type: config.CheckHTTPS, Proxy: at}), "the proxy answered CONNECT with status 502 Bad Gateway")
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckHTTP, Proxy: closedPort.String()}),
		fmt.Sprintf("the proxy %s: connection refused", closedPort))
	want := []string{
		"GET http://www.haven.test/test.html", "CONNECT " + secure.String(), "CONNECT " + closedPort.String(),
	}
	for _, w := range want {
		if got := <-received; got != w {
			t.Errorf("the proxy was asked %q, want %q", got, w)
		}
	}
}

func TestInvalidHTTPChecks(t *testing.T) {
	to := netip.MustParseAddrPort("10.0.0.1:80")
	for want, c := range map[string]config.HealthCheck{
		`match "(" is not a regular expression`:           {Match: "("},
		`status "2xx" is neither`:                         {Status: []string{"2xx"}},
		`status "299-200" is neither`:                     {Status: []string{"299-200"}},
		`digest "sha256:00" is neither`:                   {Digest: "sha256:00"},
		`digest "crc:00" is neither`:                      {Digest: "crc:00"},
		`contains a control character`:                    {Path: "/\r\nX: y"},
		`or the host "a\nb" contains a control character`: {Host: "a\nb"},
		`is not a host name`:                              {Host: "a b"},
		`method "GE T" is not an HTTP method`:             {Method: "GE T"},
		`cannot read the CA certificates (ca)`:            {Verify: true, CA: "/does/not/exist"},
		`there is no certificate in`:                      {Verify: true, CA: "http_test.go"},
		`port 70000`:                                      {Port: 70000},
		`one is IPv4 and the other IPv6`:                  {Source: netip.MustParseAddr("::1")},
	} {
		c.Type = config.CheckHTTP
		if _, err := Prepare(Target{Server: to, Check: c}, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", c, err, want)
		}
	}
	if _, err := Prepare(Target{Server: to, Check: config.HealthCheck{Type: "gopher"}}, Options{}); err == nil || !strings.Contains(err.Error(), `"gopher"`) {
		t.Errorf("a type that does not exist: %v", err)
	}
	for host, check := range map[string]Target{
		"10.0.0.1":      {Server: to, Check: config.HealthCheck{Type: config.CheckHTTP}},
		"10.0.0.1:8080": {Server: to, Check: config.HealthCheck{Type: config.CheckHTTP, Port: 8080}},
		"[fd00::1]":     {Server: netip.MustParseAddrPort("[fd00::1]:443"), Check: config.HealthCheck{Type: config.CheckHTTPS}},
		"[fd00::1]:80":  {Server: netip.MustParseAddrPort("[fd00::1]:80"), Check: config.HealthCheck{Type: config.CheckHTTPS}},
		"10.0.0.9": {Server: netip.MustParseAddrPort("10.0.0.1:0"),
			Check: config.HealthCheck{Type: config.CheckHTTP, Address: netip.MustParseAddr("10.0.0.9")}},
	} {
		if g, err := firstPage(check); err != nil || g.host != host {
			t.Errorf("%s has Host %q (%v), want %q", check.Server, g.host, err, host)
		}
	}
}

// hostile lists malicious servers. Each may cost a probe its timeout and a little memory.
var hostile = map[string]struct {
	serve  func(conn net.Conn)
	reason string // expected prefix of the reason, for http
	quick  bool   // the probe fails before the timeout
}{
	"silent": {func(conn net.Conn) { io.Copy(io.Discard, conn) }, "timed out", false},
	"resets": {func(conn net.Conn) { conn.(*net.TCPConn).SetLinger(0) }, "connection ", true},
	"closes": {func(conn net.Conn) { readRequest(conn); conn.(*net.TCPConn).CloseWrite(); io.Copy(io.Discard, conn) }, "connection closed by the server", true},
	"garbage": {func(conn net.Conn) {
		b := make([]byte, 4096)
		for i := range b {
			b[i] = byte(rand.Uint32())
		}
		flood(conn, b)
	}, "", true},
	"speaks TLS":    {func(conn net.Conn) { flood(conn, []byte("\x15\x03\x01\x00\x02\x02\x16")) }, "", true},
	"endless line":  {func(conn net.Conn) { flood(conn, bytes.Repeat([]byte("x"), 4096)) }, "the server sent a header of more than 64 KiB", true},
	"endless zeros": {func(conn net.Conn) { flood(conn, make([]byte, 4096)) }, "the server sent a header of more than 64 KiB", true},
	"endless header": {func(conn net.Conn) { io.WriteString(conn, "HTTP/1.1 200 OK\r\n"); flood(conn, []byte("a:b\r\n")) },
		"the server sent a header of more than 64 KiB", true},
	"endless header line": {func(conn net.Conn) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nLocation: ")
		flood(conn, []byte("xxxxxxx"))
	}, "the server sent a header of more than 64 KiB", true},
	"endless interim (1xx) responses": {func(conn net.Conn) { flood(conn, []byte("HTTP/1.1 100 Continue\r\n\r\n")) },
		"the server sent more than 5 interim (1xx) responses", true},
	"endless body": {func(conn net.Conn) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		flood(conn, bytes.Repeat([]byte("x"), 4096))
	}, "the page, ", true},
	"endless chunk": {func(conn net.Conn) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nFFFFFFFFFFFF\r\n")
		flood(conn, bytes.Repeat([]byte("x"), 4096))
	}, "the page, ", true},
	"endless chunk header": {func(conn net.Conn) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1;")
		flood(conn, bytes.Repeat([]byte("x"), 4096))
	}, "the page is truncated", true},
	"endless tiny chunks": {func(conn net.Conn) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
		flood(conn, []byte("1\r\nx\r\n"))
	}, "the page", true},
	"huge length": {func(conn net.Conn) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 9223372036854775807\r\n\r\n")
		flood(conn, bytes.Repeat([]byte("x"), 4096))
	}, "the page, ", true},
	"no such length": {func(conn net.Conn) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\n")
		flood(conn, []byte("x"))
	}, `the server does not speak HTTP: "bad Content-Length`, true},
	"slow drip": {func(conn net.Conn) {
		drip(conn, "HTTP/1.1 200 OK\r\n"+
			"X: yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy")
	}, "timed out", false},
	"slow body": {func(conn net.Conn) {
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n")
		drip(conn, strings.Repeat("Test Page ", 100))
	}, "the page is truncated: timed out", false},
	"truncated": {func(conn net.Conn) {
		readRequest(conn)
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\nTest Page")
	}, "the page is truncated: connection closed by the server", true},
}

// flood sends b repeatedly until a write fails.
func flood(conn net.Conn, b []byte) {
	b = bytes.Repeat(b, 1+4096/len(b))
	for {
		if _, err := conn.Write(b); err != nil {
			return
		}
	}
}

// drip sends text slowly, one byte at a time.
func drip(conn net.Conn, text string) {
	for i := range text {
		if _, err := io.WriteString(conn, text[i:i+1]); err != nil {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func readRequest(conn net.Conn) { _, _ = http.ReadRequest(bufio.NewReader(conn)) }

func TestHostileHTTP(t *testing.T) {
	for name, h := range hostile {
		timeout := 400 * time.Millisecond
		if h.quick {
			timeout = time.Minute // only a probe that hangs gets there
		}
		for _, check := range []config.HealthCheck{
			{Type: config.CheckHTTP, Expect: "Best Page", Timeout: timeout},
			{Type: config.CheckHTTP, Match: "(a+)+(b|c)*Best Page", Timeout: timeout, Redirects: true},
			{Type: config.CheckHTTPS, Timeout: timeout},
		} {
			t.Run(fmt.Sprintf("%s %s %s", name, check.Type, check.Match), func(t *testing.T) {
				to := listen(t, func(conn net.Conn) {
					conn.SetDeadline(time.Now().Add(timeout + 10*time.Second)) // the probe must give up first
					h.serve(conn)
				})
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				began := time.Now()
				v := once(t, to, check)
				took := time.Since(began)
				runtime.ReadMemStats(&after)
				if v.OK || v.Reason == "" {
					t.Errorf("want down with a reason: %+v", v)
				}
				timedOut := strings.Contains(v.Reason, " in time")
				if h.quick && (timedOut || took >= timeout) {
					t.Errorf("the probe waited for its timeout: %s", v.Reason)
				}
				if check.Type == config.CheckHTTP && !strings.HasPrefix(v.Reason, h.reason) && !timedOut { // a slow machine may time out at an earlier step
					t.Errorf("reason %q, want %q", v.Reason, h.reason)
				}
				if took > timeout+5*time.Second { // the machine may be busy
					t.Errorf("the probe took %s, the timeout is %s", took, timeout)
				}
				if cost := after.TotalAlloc - before.TotalAlloc; cost > 4<<20 {
					t.Errorf("the probe allocated %d KiB", cost>>10)
				}
			})
		}
	}
}

// An endless page passes a check that does not examine the body.
func TestEndlessPageIsAnAnswer(t *testing.T) {
	to := listen(t, hostile["endless body"].serve)
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckHTTP}), "")
	wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckHTTP, Digest: "md5:00000000000000000000000000000000"}), errResponseTooLarge.Error())
}

// A cancelled probe ends at once, whether it waits for the TLS handshake or the response.
func TestProbesEndAtOnce(t *testing.T) {
	for name, c := range map[string]config.HealthCheck{"http": {Type: config.CheckHTTP}, "https": {Type: config.CheckHTTPS}} {
		t.Run(name, func(t *testing.T) {
			inside := make(chan struct{}, 1)
			to := listen(t, func(conn net.Conn) {
				b := make([]byte, 1)
				_, _ = conn.Read(b)
				inside <- struct{}{}
				_, _ = io.Copy(io.Discard, conn)
			})
			p, err := Prepare(Target{Server: to, Check: c}, Options{})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			go func() { <-inside; cancel() }()
			if v := p.Probe(ctx); v.OK {
				t.Error("a silent server is up")
			}
		})
	}
}

// Responses at the edge of the protocol, as scripts behind inetd send them.
func TestUnusualResponses(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\n"
	for _, test := range []struct{ name, response, reason string }{
		{"bare line feeds", "HTTP/1.0 200\n\nup", ""},
		{"interim response", "HTTP/1.1 103 Early Hints\r\n\r\n" + ok + "\r\nup", ""},
		{"folded field", ok + "Content-Length:\r\n 2\r\n\r\nup", ""},
		{"long field", ok + "A: " + strings.Repeat("b", 60<<10) + "\r\n\r\nup", ""},
		{"unfinished header", ok + "Content-", "connection closed by the server"},
		{"another protocol", "SSH-2.0-OpenSSH\r\n", `the server does not speak HTTP: it sent "SSH-2.0-OpenSSH"`},
		{"status below 100", "HTTP/1.1 099 OK\r\n\r\nup", `the server does not speak HTTP: it sent "HTTP/1.1 099 OK"`},
	} {
		t.Run(test.name, func(t *testing.T) {
			to := listen(t, func(conn net.Conn) {
				readRequest(conn)
				io.WriteString(conn, test.response)
			})
			wantResult(t, once(t, to, config.HealthCheck{Type: config.CheckHTTP, Expect: "up"}), test.reason)
		})
	}
}

// Within the limit, readResponse accepts every final response that net/http accepts, with the same
// status and body. Its errors fit on a status line.
func FuzzResponse(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nTest"), "GET")
	f.Add([]byte("HTTP/1.0 404 Not Found\n\nnothing"), "GET")
	f.Add([]byte("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 302 Found\r\nlocation:  /x \r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"), "GET")
	f.Add([]byte("HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"), "GET")
	f.Add([]byte("HTTP/1.1 200 OK\r\nTransfer-Encoding:\r\n chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"), "GET")
	f.Add([]byte("HTTP/1.1 204 No Content\r\n\r\n"), "HEAD")
	f.Add([]byte("HTTP/1.1 999 \r\nA: b\r\n c\r\n\r\n"), "GET")
	f.Add([]byte("\x15\x03\x01\x00\x02\x02\x16"), "GET")
	f.Fuzz(func(t *testing.T, text []byte, method string) {
		if method != "GET" && method != "HEAD" {
			method = "GET"
		}
		got, err := readResponse(iotest.OneByteReader(bytes.NewReader(text)), bufio.NewReader(nil), method)
		if err != nil && (len(err.Error()) > 500 || strings.ContainsAny(err.Error(), "\r\n\x1b")) {
			t.Fatalf("the error is %q", err)
		}
		if err == nil && (got.StatusCode < 200 || got.StatusCode > 999 || got.Body == nil) {
			t.Fatalf("%+v", got)
		}

		want, wantErr := http.ReadResponse(bufio.NewReader(bytes.NewReader(text)), &http.Request{Method: method})
		if wantErr != nil || want.StatusCode < 200 || len(text) > maxHeaderBytes {
			return
		}
		defer want.Body.Close()
		if err != nil || got.StatusCode != want.StatusCode {
			t.Fatalf("%+v, %v; net/http reads status %d", got, err, want.StatusCode)
		}
		gotBody, err := io.ReadAll(got.Body)
		wantBody, wantErr := io.ReadAll(want.Body)
		if err == nil && wantErr == nil && !bytes.Equal(gotBody, wantBody) {
			t.Fatalf("the body is %q, net/http reads %q", gotBody, wantBody)
		}
	})
}

// bodyScanner finds the wanted text however the page is split into reads.
func FuzzBodyScanner(f *testing.F) {
	f.Add([]byte("<h1>Test Page</h1>"), []byte("Test Page"), uint64(1))
	f.Add([]byte("aaaaaaab"), []byte("aab"), uint64(2))
	f.Add([]byte("x"), []byte("x"), uint64(3))
	f.Fuzz(func(t *testing.T, text, wanted []byte, seed uint64) {
		if len(wanted) == 0 {
			return
		}
		random := rand.New(rand.NewPCG(seed, 0))
		w := &bodyScanner{r: iotest.DataErrReader(bytes.NewReader(text)), wanted: wanted}
		for w.err == nil {
			_, _ = w.Read(make([]byte, 1+random.IntN(20)))
		}
		if w.found != bytes.Contains(text, wanted) {
			t.Errorf("found %v", w.found)
		}
		if !errors.Is(w.err, io.EOF) || !bytes.HasPrefix(text, w.start) || len(w.start) != min(len(text), 64) {
			t.Errorf("%v, %q", w.err, w.start)
		}
	})
}

// No setting of a check can inject lines into its request.
func FuzzHTTPCheck(f *testing.F) {
	f.Add("/", "", "", "", "")
	f.Add("/a b?c=d", "www.example.com:81", "200-299", "md5:00000000000000000000000000000000", "HEAD")
	f.Add("http://a/b", "", "200", "", "GET")
	f.Fuzz(func(t *testing.T, path, host, status, digest, method string) {
		c := config.HealthCheck{Type: config.CheckHTTP, Path: path, Host: host, Digest: digest, Method: method}
		if status != "" {
			c.Status = []string{status}
		}
		p, err := Prepare(Target{Server: netip.MustParseAddrPort("10.0.0.1:80"), Check: c}, Options{})
		if err != nil {
			return
		}
		request := p.(*httpProbe).request
		if n := bytes.Count(request, []byte("\r\n")); n != 6 || bytes.Count(request, []byte("\n")) != 6 {
			t.Fatalf("%q", request)
		}
		first, _, _ := bytes.Cut(request, []byte("\r\n"))
		if bytes.Count(first, []byte(" ")) != 2 {
			t.Fatalf("%q", first)
		}
	})
}

// Any Location header leads to one well-formed request or to an error.
func FuzzRedirect(f *testing.F) {
	for _, l := range []string{"/x", "test.html", "https://10.0.0.2/", "http://[::1]:0/", "//a b/", "http://10.0.0.1:80/%0d%0a", "?", "http://u:p@10.0.0.1/"} {
		f.Add(l)
	}
	p, err := Prepare(Target{Server: netip.MustParseAddrPort("10.0.0.1:80"), Check: config.HealthCheck{Type: config.CheckHTTP, Redirects: true}}, Options{})
	if err != nil {
		f.Fatal(err)
	}
	h := p.(*httpProbe)
	ended, cancel := context.WithCancel(context.Background())
	cancel() // no name is looked up
	f.Fuzz(func(t *testing.T, location string) {
		if u, err := url.Parse(location); err == nil && u.Hostname() != "" {
			if _, err := netip.ParseAddr(u.Hostname()); err != nil {
				return
			}
		}
		g, err := h.followRedirect(ended, h.first, location)
		if err != nil {
			return
		}
		request := h.buildRequest(g)
		if bytes.Count(request, []byte("\n")) != 6 {
			t.Fatalf("%q", request)
		}
		if !g.to.IsValid() || g.to.Port() == 0 {
			t.Fatalf("%+v", g)
		}
	})
}

func BenchmarkHTTP(b *testing.B) {
	to := listen(b, func(conn net.Conn) {
		readRequest(conn)
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 18\r\nConnection: close\r\n\r\n<h1>Test Page</h1>")
	})
	p, err := Prepare(Target{Server: to, Check: config.HealthCheck{Type: config.CheckHTTP, Expect: "Test Page"}}, Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if v := p.Probe(b.Context()); !v.OK {
			b.Fatal(v.Reason)
		}
	}
}
