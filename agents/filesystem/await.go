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

// A start whose server or path is missing returns Unable, and MissingPrerequisite reports it until
// it is back. That check runs only after such a start, because it may hang, and a brief server
// outage must not disturb an existing mount.

const (
	// awaitTime is how long a missing dependency is reported before the start is retried
	// anyway. The server may answer only to the group's address, which is stopped meanwhile.
	awaitTime = time.Minute

	startDial = 3 * time.Second        // allows for a lost packet
	checkDial = 500 * time.Millisecond // a check is repeated anyway
)

// awaited is a server or path that a start found missing.
type awaited struct {
	server, path string
	why          string
	since        time.Time
}

// key changes with the definition, so that a corrected one does not wait.
func (d *definition) key() string { return fmt.Sprint(d.device, d.options, d.directory) }

// await records the missing server or path and returns the start's report.
func (a *Agent) await(key string, x awaited) agents.Report {
	x.since = time.Now()
	a.awaited.Store(key, x)
	return agents.Missing("%s", x.why)
}

// awaits describes the server or path that is still missing since the last start, if any.
func (a *Agent) awaits(ctx context.Context, d definition) string {
	v, _ := a.awaited.Load(d.key())
	x, ok := v.(awaited)
	if !ok {
		return ""
	}
	if time.Since(x.since) < awaitTime {
		if absent(x.path) {
			return x.why
		}
		if err := dialServer(ctx, x.server, checkDial); err != nil {
			return x.why
		}
	}
	a.awaited.CompareAndDelete(d.key(), x)
	return ""
}

// missingPath returns a required path that is missing and that no earlier resource may
// provide; empty if there is none.
func (d *definition) missingPath(c *agents.Call) string {
	paths := []string{filepath.Dir(d.directory)}
	if d.kind == bind || d.kind == storage {
		paths = append(paths, d.device)
	}
	for _, path := range paths {
		if absent(path) && !c.MayProvide(path) {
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

// server returns the host:port of the NFS or CIFS server. It is empty if that is unknown, or
// if an earlier resource may be the server or a tunnel to it.
func (d *definition) server(c *agents.Call) string {
	mayBeServer := func(r config.Resource) bool { return !r.Address && r.Agent != c.Resource.Agent }
	if d.kind != network || slices.ContainsFunc(c.Earlier, mayBeServer) {
		return ""
	}
	options := map[string]string{}
	for _, o := range d.options {
		name, value, _ := strings.Cut(o, "=")
		options[name] = value
		notTCP := o == "udp" || o == "rdma" || name == "proto" && !strings.HasPrefix(value, "tcp")
		if notTCP || o == "port=0" {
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
		host = cmp.Or(options["ip"], options["addr"], host)
		port = "445"
	default:
		return ""
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), cmp.Or(options["port"], port))
}

func (d *definition) nfs() bool {
	return strings.Contains(d.device, ":/") && slices.Contains([]string{"", "nfs", "nfs4"}, d.fstype)
}

// dialServer connects to a server, if there is one.
func dialServer(ctx context.Context, server string, limit time.Duration) error {
	if server == "" {
		return nil
	}
	dialer := net.Dialer{Timeout: limit}
	conn, err := dialer.DialContext(ctx, "tcp", server)
	if err == nil {
		conn.Close()
	}
	return err
}

// mountMayReach reports whether mount(8) may succeed although dialServer failed. It knows more
// ports, and more ways to resolve a name.
func mountMayReach(err error) bool {
	var name *net.DNSError
	return errors.Is(err, syscall.ECONNREFUSED) || errors.As(err, &name)
}
