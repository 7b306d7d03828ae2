package filesystem

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"haven/agents"
	"haven/config"
)

// A start that misses its server or a path has not failed: the node lacks that until it is
// back. Nobody looks before a start has missed it, because such a look may hang, and a server
// that is away for a moment must not disturb what is mounted.

const (
	// awaitTime is how long Lacks waits. Then a start may try again: the server may answer
	// only to the group's address, which is not there meanwhile.
	awaitTime = time.Minute
	// A start gives the server time for a lost packet; a look is repeated anyway.
	startDial, lookDial = 3 * time.Second, 500 * time.Millisecond
)

// awaited is what a start has missed: a server or a path.
type awaited struct {
	server, path string
	why          string
	since        time.Time
}

// key is another one for a corrected definition, which waits for nothing.
func (d *definition) key() string { return fmt.Sprint(d.device, d.options, d.directory) }

// await ends a start that has missed something.
func (a *Agent) await(key string, x awaited) agents.Report {
	x.since = time.Now()
	a.awaited.Store(key, x)
	return agents.Lack("%s", x.why)
}

// awaits says what the last start has missed and is not back; empty: nothing.
func (a *Agent) awaits(ctx context.Context, d definition) string {
	v, _ := a.awaited.Load(d.key())
	x, ok := v.(awaited)
	if !ok {
		return ""
	}
	if time.Since(x.since) < awaitTime && (absent(x.path) || reach(ctx, x.server, lookDial) != nil) {
		return x.why
	}
	a.awaited.CompareAndDelete(d.key(), x)
	return ""
}

// missingPath is a path that the mount needs and no earlier resource brings; empty: none is missing.
func (d *definition) missingPath(c *agents.Call) string {
	paths := []string{filepath.Dir(d.directory)}
	if d.kind == bind || d.kind == storage {
		paths = append(paths, d.device)
	}
	for _, path := range paths {
		if absent(path) && !c.Brings(path) {
			return path
		}
	}
	return ""
}

func absent(path string) bool {
	if !filepath.IsAbs(path) {
		return false
	}
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

// server is where the NFS or CIFS server listens. It is empty where that is not known, and
// where an earlier resource may be the server, or the tunnel to it.
func (d *definition) server(c *agents.Call) string {
	if d.kind != network || slices.ContainsFunc(c.Earlier, func(r config.Resource) bool { return !r.Address && r.Agent != c.Resource.Agent }) {
		return ""
	}
	options := map[string]string{}
	for _, o := range d.options {
		name, value, _ := strings.Cut(o, "=")
		options[name] = value
		if o == "udp" || o == "rdma" || o == "port=0" || name == "proto" && !strings.HasPrefix(value, "tcp") {
			return ""
		}
	}
	var host, port string
	switch {
	case d.nfs():
		host, _, _ = strings.Cut(d.device, ":/")
		port = "2049"
	case strings.HasPrefix(d.device, "//") && slices.Contains([]string{"", "cifs", "smb3"}, d.fstype):
		host, _, _ = strings.Cut(d.device[2:], "/")
		host, port = cmp.Or(options["ip"], options["addr"], host), "445"
	default:
		return ""
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), cmp.Or(options["port"], port))
}

func (d *definition) nfs() bool {
	return strings.Contains(d.device, ":/") && slices.Contains([]string{"", "nfs", "nfs4"}, d.fstype)
}

// reach connects to a server, if there is one.
func reach(ctx context.Context, server string, limit time.Duration) error {
	if server == "" {
		return nil
	}
	conn, err := (&net.Dialer{Timeout: limit}).DialContext(ctx, "tcp", server)
	if err == nil {
		conn.Close()
	}
	return err
}

// worthATry reports whether mount(8) may find a server that reach has not: it knows more
// ports, and more ways to look a name up.
func worthATry(err error) bool {
	var name *net.DNSError
	return errors.Is(err, syscall.ECONNREFUSED) || errors.As(err, &name)
}
