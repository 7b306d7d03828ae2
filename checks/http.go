package checks

import (
	"bufio"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"hash"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"haven/config"
	"haven/internal/diag"
)

// maxRedirects is how many redirects of one probe are followed.
const maxRedirects = 7

func init() {
	register(config.CheckHTTP, preparePages)
	register(config.CheckHTTPS, preparePages)
}

// preparePages returns a probe that asks for all pages of the check, until one fails.
func preparePages(t Target, o Options) (Probe, error) {
	first, err := prepareHTTP(t, o)
	if err != nil || len(t.Check.Also) == 0 {
		return first, err
	}
	probes := []Probe{first}
	paths := []string{t.Check.Path}
	for _, p := range t.Check.Also {
		one := t
		one.Check = t.Check.ForPage(p)
		next, err := prepareHTTP(one, o)
		if err != nil {
			return nil, err
		}
		probes = append(probes, next)
		paths = append(paths, p.Path)
	}
	return ProbeFunc(func(ctx context.Context) Result {
		for i, p := range probes {
			if r := p.Probe(ctx); !r.OK {
				r.Reason = paths[i] + ": " + r.Reason
				return r
			}
		}
		return passed()
	}), nil
}

// httpProbe requests one page. Each probe uses a new connection, to show that
// a new client would be served. It writes a prebuilt request directly to the
// connection, which is several times cheaper than an http.Client.
type httpProbe struct {
	target  Target
	first   page
	request []byte
	tls     *tls.Config // for pages of https of the server itself
	status  []statusRange
	match   matcher
	hash    func() hash.Hash
	digest  []byte
}

// page is the destination and path of a request.
type page struct {
	to     netip.AddrPort // where the connection goes: the server, or the proxy
	proxy  bool
	secure bool
	host   string // of the Host header
	path   string // with the query
}

// statusRange is an inclusive range of status codes.
type statusRange struct{ from, to int }

func prepareHTTP(t Target, _ Options) (Probe, error) {
	c := t.Check
	p := &httpProbe{target: t}
	var err error
	p.match, err = newMatcher(c)
	if err != nil {
		return nil, err
	}
	p.status, err = parseStatus(c.Status)
	if err != nil {
		return nil, err
	}
	p.hash, p.digest, err = parseDigest(c.Digest)
	if err != nil {
		return nil, err
	}
	p.first, err = firstPage(t)
	if err != nil {
		return nil, err
	}
	p.tls, err = tlsConfig(t, hostOnly(c.Host))
	if err != nil {
		return nil, err
	}
	if !isToken(c.Method) {
		return nil, diag.Errorf("method %q is not an HTTP method", c.Method)
	}
	p.request = p.buildRequest(p.first)
	return p, nil
}

// firstPage returns the page to request before any redirect.
func firstPage(t Target) (page, error) {
	c := t.Check
	g := page{secure: c.Type == config.CheckHTTPS, path: c.Path, host: c.Host}
	if g.path == "" {
		g.path = "/"
	}
	if strings.ContainsFunc(g.path+g.host, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return g, diag.Errorf("the path %q or the host %q contains a control character", g.path, g.host)
	}
	if strings.ContainsAny(g.host, " /") {
		return g, diag.Errorf("host %q is not a host name", g.host)
	}
	if !strings.HasPrefix(g.path, "/") {
		g.path = "/" + g.path
	}
	g.path = escapePath(g.path)

	to, err := endpoint(t)
	if err != nil {
		return g, err
	}
	g.to = to
	if g.host == "" {
		g.host = to.String()
		if to.Port() == t.Check.Type.Port() {
			g.host, _, _ = strings.Cut(to.Addr().String(), "%")
			if to.Addr().Is6() {
				g.host = "[" + g.host + "]"
			}
		}
	}
	g.proxy = c.Proxy != ""
	return g, nil
}

// escapePath writes the bytes that may not be in a request line as %XX.
func escapePath(path string) string {
	if !strings.ContainsFunc(path, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return path
	}
	var b strings.Builder
	for i := range len(path) {
		if c := path[i]; c <= ' ' || c >= 0x7f {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// isToken reports whether s is empty or a valid HTTP token.
func isToken(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool {
		return r <= ' ' || r >= 0x7f || strings.ContainsRune(`()<>@,;:\"/[]?={}`, r)
	})
}

// parseStatus parses the accepted status codes. The default is 200 to 299.
func parseStatus(list []string) ([]statusRange, error) {
	if len(list) == 0 {
		return []statusRange{{200, 299}}, nil
	}
	var spans []statusRange
	for _, text := range list {
		from, to, ranged := strings.Cut(text, "-")
		if !ranged {
			to = from
		}
		a, err1 := strconv.Atoi(from)
		b, err2 := strconv.Atoi(to)
		validRange := 100 <= a && a <= b && b <= 999
		if err1 != nil || err2 != nil || !validRange {
			return nil, diag.Errorf(`status %q is neither a status such as "200" nor a range such as "200-299"`, text)
		}
		spans = append(spans, statusRange{a, b})
	}
	return spans, nil
}

// parseDigest reads sha256:HEX and md5:HEX.
func parseDigest(text string) (func() hash.Hash, []byte, error) {
	if text == "" {
		return nil, nil, nil
	}
	name, digits, _ := strings.Cut(text, ":")
	newHash := map[string]func() hash.Hash{"sha256": sha256.New, "md5": md5.New}[name]
	sum, err := hex.DecodeString(digits)
	if newHash == nil || err != nil || len(sum) != newHash().Size() {
		return nil, nil, diag.Errorf("digest %q is neither sha256: with 64 hexadecimal digits nor md5: with 32", text)
	}
	return newHash, sum, nil
}

func (p *httpProbe) method() string {
	if p.target.Check.Method == "" {
		return "GET"
	}
	return strings.ToUpper(p.target.Check.Method)
}

// buildRequest makes the request for a page.
func (p *httpProbe) buildRequest(g page) []byte {
	what := g.path
	if g.proxy && !g.secure {
		what = "http://" + g.host + what
	}
	return fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: haven\r\nAccept: */*\r\nConnection: close\r\n\r\n",
		p.method(), what, g.host)
}

func (p *httpProbe) Probe(ctx context.Context) Result {
	g, request := p.first, p.request
	for range maxRedirects + 1 {
		next, err := p.fetch(ctx, g, request)
		if err != nil {
			return resultOf(err)
		}
		if next == nil {
			return passed()
		}
		g, err = p.followRedirect(ctx, g, *next)
		if err != nil {
			return failed("redirected to %s: %s", excerpt([]byte(*next)), describeError(err))
		}
		request = p.buildRequest(g)
	}
	return failed("redirected more than %d times", maxRedirects)
}

var readerPool = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 4<<10) }}

// fetch requests one page and checks it. next is the redirect to follow, if any.
func (p *httpProbe) fetch(ctx context.Context, g page, request []byte) (next *string, err error) {
	conn, err := p.connect(ctx, g)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	r := readerPool.Get().(*bufio.Reader)
	defer func() {
		r.Reset(nil)
		readerPool.Put(r)
	}()

	if g.secure {
		if g.proxy {
			if err := openTunnel(conn, r, g); err != nil {
				return nil, err
			}
		}
		c := p.tls
		if g.host != p.first.host && p.target.Check.ServerName == "" {
			c = c.Clone()
			c.ServerName = hostOnly(g.host)
		}
		conn, err = startTLS(ctx, conn, c)
		if err != nil {
			return nil, err
		}
		defer conn.Close() // tells the server that TLS ends
	}

	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	response, err := readResponse(conn, r, p.method())
	if err != nil {
		return nil, err
	}

	status := response.StatusCode
	location := response.Header.Get("Location")
	isRedirect := location != "" && slices.Contains([]int{301, 302, 303, 307, 308}, status)
	if p.target.Check.Redirects && isRedirect {
		return &location, nil
	}
	if !slices.ContainsFunc(p.status, func(s statusRange) bool { return s.from <= status && status <= s.to }) {
		return nil, diag.Errorf("status %s", diag.Own(formatStatus(status)))
	}
	return nil, p.validate(response.Body)
}

func (p *httpProbe) connect(ctx context.Context, g page) (net.Conn, error) {
	if !g.proxy {
		return dialTo(ctx, "tcp", g.to, p.target.Check.Source)
	}
	host, port, err := net.SplitHostPort(p.target.Check.Proxy)
	if err != nil {
		return nil, err
	}
	to, err := resolve(ctx, host, port)
	if err != nil {
		return nil, diag.Errorf("the proxy %s: %w", p.target.Check.Proxy, err)
	}
	conn, err := dialTo(ctx, "tcp", to, p.target.Check.Source)
	if err != nil {
		return nil, diag.Errorf("the proxy %s: %s", p.target.Check.Proxy, describeError(err))
	}
	return conn, nil
}

// openTunnel asks a proxy for a connection to the server.
func openTunnel(conn net.Conn, r *bufio.Reader, g page) error {
	if _, err := fmt.Fprintf(conn, "CONNECT %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: haven\r\n\r\n", g.to, g.to); err != nil {
		return err
	}
	response, err := readResponse(conn, r, "CONNECT")
	if err != nil {
		return diag.Errorf("the proxy: %s", describeError(err))
	}
	if response.StatusCode/100 != 2 {
		return diag.Errorf("the proxy answered CONNECT with status %s", diag.Own(formatStatus(response.StatusCode)))
	}
	if r.Buffered() > 0 {
		return diag.New("the proxy sent data before the request")
	}
	return nil
}

// followRedirect returns the page that a redirect points to. A redirect to the same
// host goes to the checked server, whatever the name resolves to.
func (p *httpProbe) followRedirect(ctx context.Context, from page, location string) (page, error) {
	scheme := "http"
	if from.secure {
		scheme = "https"
	}
	base, err := url.Parse(scheme + "://" + from.host + from.path)
	if err != nil {
		return page{}, err
	}
	u, err := base.Parse(location)
	if err != nil {
		return page{}, diag.New("not a URL")
	}
	if u.Scheme != "http" && u.Scheme != "https" {
		return page{}, diag.Errorf("only http and https are followed")
	}
	to := page{secure: u.Scheme == "https", proxy: from.proxy, host: u.Host, path: escapePath(u.RequestURI()), to: from.to}
	if strings.EqualFold(u.Host, from.host) && to.secure == from.secure {
		return to, nil // keep the server's port, which may differ from the URL's
	}
	port := u.Port()
	if port == "" {
		port = "80"
		if to.secure {
			port = "443"
		}
	}
	if strings.EqualFold(u.Hostname(), hostOnly(from.host)) {
		to.to, err = resolve(ctx, from.to.Addr().String(), port)
		return to, err
	}
	if from.proxy && !to.secure {
		return to, nil // the proxy resolves the host
	}
	to.to, err = resolve(ctx, u.Hostname(), port)
	return to, err
}

// hostOnly returns a host without its port and brackets.
func hostOnly(host string) string {
	if h, _, err := net.SplitHostPort(host); err == nil {
		return h
	}
	return strings.Trim(host, "[]")
}

// resolve finds the address of a host.
func resolve(ctx context.Context, host, port string) (netip.AddrPort, error) {
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return netip.AddrPort{}, diag.Errorf("invalid port %s", port)
	}
	if a, err := netip.ParseAddr(host); err == nil {
		return netip.AddrPortFrom(a.Unmap(), uint16(n)), nil
	}
	found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.AddrPort{}, diag.Errorf("cannot resolve its name: %w", err)
	}
	return netip.AddrPortFrom(found[0].Unmap(), uint16(n)), nil
}
