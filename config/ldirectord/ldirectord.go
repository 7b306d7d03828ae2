// Package ldirectord reads an unmodified ldirectord.cf. Each virtual service becomes a
// config.Director.
//
// Directives mean the same as in ldirectord. This parser also accepts spaces, line ends and
// quotes that ldirectord refused, and warns where ldirectord would have behaved differently. It
// refuses values that ldirectord silently misread, such as x5s as 5, or an address as a firewall mark.
package ldirectord

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"haven/config"
	"haven/problem"
)

// DefaultName is the default file name, and Dir the default directory.
const (
	DefaultName = "ldirectord.cf"
	Dir         = "/etc/ha.d"
)

// Bounds of a file, beyond config.MaxFileSize.
const (
	maxServers     = 1024  // of one virtual service, with ranges expanded
	maxTotal       = 16384 // of all of the virtual services together
	maxVirtuals    = 4096
	maxProblems    = config.MaxProblems
	maxLine        = 8192
	maxExcerpt     = 200             // bytes of a line in a message
	resolveTimeout = 5 * time.Second // for all names together
)

// Resolver looks up a host name in /etc/hosts or the DNS.
type Resolver interface {
	Resolve(ctx context.Context, name string) ([]netip.Addr, error)
}

// File is a parsed ldirectord.cf.
type File struct {
	// Directors has one entry per virtual service, in file order, named after the service:
	// 10.0.0.100:80, 10.0.0.100:53/udp, [2001:db8::1]:80, fwmark:1, fwmark:1/ipv6.
	Directors []config.Director
	// Autoreload asks for the file to be read again when its text has changed.
	Autoreload bool
	// Callback is a program that is run with the file's path after the file has changed, with or without Autoreload;
	// nil: none.
	Callback []string
	// MaintenanceDir holds a file for each server in maintenance; empty: there is
	// none. See InMaintenance.
	MaintenanceDir string
	// Mails has the mail settings of each director that sends mail, by name.
	Mails map[string]Mail
	// Warnings lists differences from ldirectord, and directives without effect. The latter are marked as Consequence.
	Warnings problem.List

	names map[netip.Addr][]string // of servers that the file names
}

// Mail configures the mails sent when a director's server goes up or down.
type Mail struct {
	To   []string
	From string // empty: the default sender
	SMTP string // mail server, as host or host:port; empty: the local one
	// Repeat is the interval of reminders that a server is still down; zero: none.
	Repeat time.Duration
	// On lists the states in which mail is sent: starting, running, stopping, reloading.
	On []string
}

// Find looks for the file as ldirectord does: dir/name, dir/conf/name, then name as a path. An
// empty name is DefaultName, an empty dir is Dir. The error wraps fs.ErrNotExist if there is no
// such file, and lists the paths tried.
func Find(dir, name string) (string, error) {
	if name == "" {
		name = DefaultName
	}
	if dir == "" {
		dir = Dir
	}
	places := []string{filepath.Join(dir, name), filepath.Join(dir, "conf", name), name}
	if filepath.IsAbs(name) {
		places = places[2:]
	}
	for _, path := range places {
		info, err := os.Stat(path)
		switch {
		case err == nil && info.Mode().IsRegular():
			return path, nil
		case err == nil:
			return "", fmt.Errorf("ldirectord's configuration %s is not a file", path)
		case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR):
			return "", fmt.Errorf("find ldirectord's configuration: %w", err)
		}
	}
	return "", fmt.Errorf("find ldirectord's configuration: %s: %w; put the file there on this node, or name another one: ldirectord::FILE",
		strings.Join(places, ", "), fs.ErrNotExist)
}

// Load reads the file at path. The error is of type problem.List if the
// file could be read but is wrong.
func Load(path string, resolve Resolver) (*File, error) {
	text, err := config.ReadLimited(path)
	if err != nil {
		return nil, fmt.Errorf("read ldirectord's configuration: %w", err)
	}
	return Parse(path, text, resolve)
}

// Parse reads the text of an ldirectord.cf; file is its name, for messages. It never panics,
// whatever the text. A nil resolver means the system's. Host names are resolved now and once,
// within five seconds for all of them. The error is of type problem.List and holds every
// error (the first 200).
func Parse(file string, text []byte, resolve Resolver) (*File, error) {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	if resolve == nil {
		resolve = systemResolver{}
	}
	r := &reader{
		file:             file,
		ctx:              ctx,
		resolver:         resolve,
		hosts:            map[string]lookupResult{},
		repeatedWarnings: map[string]*repeatedWarning{},
		names:            map[netip.Addr][]string{},
	}
	if len(text) > config.MaxFileSize {
		r.fail(problem.Place{File: file},
			fmt.Sprintf("the file has %d bytes; a configuration file has at most %d", len(text), config.MaxFileSize), "")
		return nil, r.errors.Classify(config.Invalid, problem.Crit)
	}
	r.read(string(text))
	f := r.build()
	r.finish()
	f.Warnings = r.warnings.Classify(config.Doubtful, problem.Warn)
	if len(r.errors) > 0 {
		config.AnnotateTemplates(r.errors)
		return nil, r.errors.Classify(config.Invalid, problem.Crit)
	}
	return f, nil
}
