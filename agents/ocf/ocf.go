// Package ocf runs Open Cluster Framework resource agents, as Pacemaker does. It calls
// /usr/lib/ocf/resource.d/PROVIDER/TYPE with the action as its argument and all else in its
// environment (ClusterLabs/OCF-spec, resource agent API 1.0 and 1.1).
//
// Agents that need Pacemaker are rejected by name, with a suggested alternative.
package ocf

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// Tree gives access to the OCF agents on this machine. It is safe for concurrent use.
type Tree struct {
	// Root holds resource.d; empty: /usr/lib/ocf.
	Root string
	// State is HA_RSCTMP, the state directory that all agents share regardless of their caller.
	// Empty: /run/resource-agents.
	State string
	// Runner asks agents for their meta-data; nil: they are not asked.
	Runner process.Runner

	mu    sync.Mutex
	cache map[string]*cachedMetadata // by path

	running         sync.Map // the agents.Key of each resource that was last seen running on this node
	physicalVolumes sync.Map // by volume group; see Agent.Disks
}

// cachedMetadata caches an agent's meta-data until its file changes.
type cachedMetadata struct {
	modified time.Time
	size     int64
	expires  time.Time // when a cached error expires; zero for other results
	metadata *Metadata
	err      error
}

// isValid reports whether the entry still applies to the agent's file.
func (c *cachedMetadata) isValid(file os.FileInfo) bool {
	unchanged := c.modified.Equal(file.ModTime()) && c.size == file.Size()
	return unchanged && (c.expires.IsZero() || time.Now().Before(c.expires))
}

const (
	defaultRoot     = "/usr/lib/ocf"
	defaultState    = "/run/resource-agents"
	metadataTimeout = 10 * time.Second // for an agent to describe itself
	retryAfterError = time.Minute      // before meta-data that has failed is asked for again
	scheme          = "ocf:"
)

var errMetadataDisabled = diag.New("agent meta-data is not queried here")

func (t *Tree) root() string { return cmp.Or(t.Root, defaultRoot) }

// Find returns the agent "ocf:PROVIDER:TYPE" and its path. The error wraps
// agents.ErrNotFound if the only problem is that the agent is not installed.
func (t *Tree) Find(name string) (agents.Agent, string, error) {
	provider, kind, err := t.parseName(name)
	if err != nil {
		return nil, "", err
	}
	if reason := unsupportedReason(provider, kind); reason != "" {
		return nil, "", diag.Errorf("agent %q: %s", name, reason)
	}
	path := filepath.Join(t.root(), "resource.d", provider, kind)
	info, err := os.Stat(path)
	switch {
	case err != nil:
		text := fmt.Sprintf("not installed on this node: %s does not exist", path)
		if others := t.providers(kind); len(others) > 0 {
			text += fmt.Sprintf(", but %s%s:%s", scheme, others[0], kind)
		} else if provider == heartbeatProvider {
			text += " (Debian: apt install resource-agents)"
		}
		return nil, "", diag.Errorf("agent %q: %w: %s", name, agents.ErrNotFound, text)
	case !info.Mode().IsRegular():
		return nil, "", diag.Errorf("agent %q: %w: %s is not a regular file", name, agents.ErrNotFound, path)
	case info.Mode().Perm()&0o111 == 0:
		return nil, "", diag.Errorf("agent %q: %w: %s is not executable: chmod +x %s", name, agents.ErrNotFound, path, phrase.Shell(path))
	}
	return &Agent{Provider: provider, Type: kind, tree: t}, path, nil
}

// parseName reads a name that begins with "ocf:".
func (t *Tree) parseName(name string) (provider, kind string, err error) {
	provider, kind, full := strings.Cut(strings.TrimPrefix(name, scheme), ":")
	switch {
	case !full && unsupportedReason(heartbeatProvider, provider) != "":
		return heartbeatProvider, provider, nil // suggesting the full name of an unsupported agent would be bad advice
	case !full && validPart(provider):
		suggestions := t.Suggest(provider)
		if len(suggestions) == 0 {
			suggestions = []string{scheme + heartbeatProvider + ":" + provider}
		}
		return "", "", diag.Errorf("agent %q: an OCF agent is named with its provider: %s", name, strings.Join(suggestions, " or "))
	case !full || !validPart(provider) || !validPart(kind):
		return "", "", diag.Errorf("agent %q: an OCF agent is named ocf:PROVIDER:TYPE, such as ocf:heartbeat:apache", name)
	}
	return provider, kind, nil
}

func validPart(s string) bool {
	return s != "" && s[0] != '.' && isAlphanumericOr(s, "_.+-")
}

// isUsable reports whether an agent is installed and supported.
func (t *Tree) isUsable(provider, kind string) bool {
	if !validPart(provider) || !validPart(kind) || unsupportedReason(provider, kind) != "" {
		return false
	}
	info, err := os.Stat(filepath.Join(t.root(), "resource.d", provider, kind))
	return err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0
}

// providers lists the installed providers of an agent type, heartbeat first.
func (t *Tree) providers(kind string) []string {
	var list []string
	dirs, _ := os.ReadDir(filepath.Join(t.root(), "resource.d")) // an unreadable directory has no agents
	for _, dir := range dirs {
		provider := dir.Name()
		if !t.isUsable(provider, kind) {
			continue
		}
		if provider == heartbeatProvider {
			list = slices.Insert(list, 0, provider)
		} else {
			list = append(list, provider)
		}
	}
	return list
}

// Names returns the full names of the installed agents, except the refused ones.
func (t *Tree) Names() []string {
	var names []string
	dirs, _ := os.ReadDir(filepath.Join(t.root(), "resource.d")) // an unreadable directory has no agents
	for _, dir := range dirs {
		files, _ := os.ReadDir(filepath.Join(t.root(), "resource.d", dir.Name()))
		for _, f := range files {
			if t.isUsable(dir.Name(), f.Name()) {
				names = append(names, scheme+dir.Name()+":"+f.Name())
			}
		}
	}
	return names
}

// Metadata runs an agent's meta-data action, for at most 10 s, and caches the result until
// the file changes, or an error for a minute. With an error, the result is nil or has only the
// Extensions: a mistake elsewhere in the text must not turn storage into an ordinary resource.
func (t *Tree) Metadata(ctx context.Context, provider, kind string) (*Metadata, error) {
	path := filepath.Join(t.root(), "resource.d", provider, kind)
	if t.Runner == nil {
		return nil, errMetadataDisabled
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, diag.Errorf("get the meta-data of %s: %w", path, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock() // one at a time, so that listing agents does not overload the machine
	if d := t.cache[path]; d != nil && d.isValid(info) {
		return d.metadata, d.err
	}

	limited, cancel := context.WithTimeoutCause(ctx, metadataTimeout, diag.Errorf("timed out after %s", metadataTimeout))
	defer cancel()
	d := &cachedMetadata{modified: info.ModTime(), size: info.Size()}
	d.metadata, d.err = t.runMetadata(limited, path)
	if d.err != nil {
		d.err = diag.Errorf("get the meta-data of %s: %w", path, d.err)
		if ctx.Err() != nil {
			return nil, d.err // the caller gave up: do not cache
		}
		d.expires = time.Now().Add(retryAfterError)
	}
	if t.cache == nil {
		t.cache = map[string]*cachedMetadata{}
	}
	t.cache[path] = d
	return d.metadata, d.err
}

func (t *Tree) runMetadata(ctx context.Context, path string) (*Metadata, error) {
	out, err := t.Runner.Run(ctx, process.Command{
		Path:           path,
		Args:           []string{"meta-data"},
		Env:            []string{"OCF_ROOT=" + t.root()},
		SeparateStdout: true,
	})
	if err != nil {
		return nil, err
	}
	m, err := parseMetadata([]byte(out.Stdout))
	if out.Exit != 0 {
		err = diag.Errorf("exit code %d: %s", out.Exit, out.Tail())
	}
	if err != nil {
		m = &Metadata{}
	}
	m.Extensions = parseExtensions([]byte(out.Stdout))
	return m, err
}
