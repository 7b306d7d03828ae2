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
	"haven/internal/diag"
)

// A start whose server or path is missing returns Unable, and MissingPrerequisite reports the server or path until it
// is back. That check runs only after such a start, because the check may hang, and a brief server outage must not
// disturb an existing mount.

const (
	// startRetryInterval is how long a missing dependency is reported before the start is retried
	// anyway. The server may answer only to the group's address, which is stopped meanwhile.
	startRetryInterval = time.Minute

	startDialTimeout = 3 * time.Second        // allows for a lost packet
	checkDialTimeout = 500 * time.Millisecond // a check is repeated anyway
)

// missingDependency is a server or path that a start found missing.
type missingDependency struct {
	server, path string
	reason       string
	since        time.Time
}

// key changes with the definition, so that a corrected definition does not wait for startRetryInterval.
func (d *definition) key() string { return fmt.Sprint(d.device, d.options, d.directory) }

// recordMissing records the missing server or path and returns the start's report.
func (a *Agent) recordMissing(key string, x missingDependency, output diag.Output) agents.Report {
	x.since = time.Now()
	a.missing.Store(key, x)
	return agents.Missing("%s: %s", diag.Own(x.reason), output)
}

// recheckMissing describes the server or path that is still missing since the last start, if any.
func (a *Agent) recheckMissing(ctx context.Context, d definition) string {
	v, _ := a.missing.Load(d.key())
	x, ok := v.(missingDependency)
	if !ok {
		return ""
	}
	if time.Since(x.since) < startRetryInterval {
		if isMissing(x.path) {
			return x.reason
		}
		if err := dialServer(ctx, x.server, checkDialTimeout); err != nil {
			return x.reason
		}
	}
	a.missing.CompareAndDelete(d.key(), x)
	return ""
}

// missingPath returns a required path that is missing and that no earlier resource may
// provide; empty if there is none.
func (d *definition) missingPath(c *agents.Call) string {
	paths := []string{filepath.Dir(d.directory)}
	if d.kind == kindBind || d.kind == kindStorage {
		paths = append(paths, d.device)
	}
	for _, path := range paths {
		if isMissing(path) && !c.MayProvide(path) {
			return path
		}
	}
	return ""
}

func isMissing(path string) bool {
	if !filepath.IsAbs(path) {
		return false
	}
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

// server returns the host:port of the NFS or CIFS server. The result is empty if the server is unknown, or if an
// earlier resource may be the server or a tunnel to the server.
func (d *definition) server(c *agents.Call) string {
	mayBeServer := func(r config.Resource) bool { return !r.Address && r.Agent != c.Resource.Agent }
	if d.kind != kindNetwork || slices.ContainsFunc(c.Earlier, mayBeServer) {
		return ""
	}
	options := map[string]string{}
	for _, o := range d.options {
		name, value, _ := strings.Cut(o, "=")
		options[name] = value
		otherProtocol := name == "proto" && !strings.HasPrefix(value, "tcp")
		notTCP := o == "udp" || o == "rdma" || otherProtocol
		if notTCP || o == "port=0" {
			return ""
		}
	}

	var host, port string
	switch {
	case d.isNFS():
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

func (d *definition) isNFS() bool {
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

// mountMayReach reports whether mount(8) may succeed although dialServer failed. mount(8) knows more ports, and more
// ways to resolve a name.
func mountMayReach(err error) bool {
	var name *net.DNSError
	return errors.Is(err, syscall.ECONNREFUSED) || errors.As(err, &name)
}
