package fencing

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// Programs are the fence agents of this machine. It is safe for concurrent use.
type Programs struct {
	Runner process.Runner
	// Dirs are searched in order. Empty: the directories of PATH, then
	// /usr/local/sbin and /usr/sbin.
	Dirs []string

	mu    sync.Mutex
	cache map[string]*cachedMetadata
}

// cachedMetadata caches a program's metadata until its file changes.
type cachedMetadata struct {
	modified time.Time
	size     int64
	metadata *agentMetadata
}

// metadataTimeout is how long an agent may take to describe itself.
const metadataTimeout = 10 * time.Second

// errNotFound means that no fence agent of that name is on this machine.
var errNotFound = diag.New("there is no fence agent")

// agentPrefix starts the name of every fence agent. Requiring the prefix keeps a configuration from running other
// programs.
const agentPrefix = "fence_"

var agentNamePattern = regexp.MustCompile(`^` + agentPrefix + `[a-zA-Z0-9_.+-]+$`)

func validateAgentName(name string) error {
	if !agentNamePattern.MatchString(name) {
		return diag.Errorf("%q is not the name of a fence agent: expected manual, watchdog, or an executable named %s…", name, agentPrefix)
	}
	return nil
}

// find returns the path of a fence agent. The error wraps errNotFound if the agent is not installed.
func (p *Programs) find(name string) (string, error) {
	if err := validateAgentName(name); err != nil {
		return "", err
	}
	for _, dir := range p.dirs() {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		if info.Mode().Perm()&0o111 == 0 {
			return "", diag.Errorf("fence agent %s: %s is not executable: chmod +x %s", name, path, phrase.Shell(path))
		}
		if err := (process.Command{Path: path}).CheckSafe(); err != nil {
			return "", diag.Errorf("fence agent %s: %w", name, err)
		}
		return path, nil
	}
	where := strings.Join(p.Dirs, ", ")
	if where == "" {
		where = "PATH, /usr/local/sbin or /usr/sbin"
	}
	return "", diag.Errorf("%w %s in %s (Debian: apt install fence-agents)", errNotFound, name, where)
}

func (p *Programs) dirs() []string {
	if len(p.Dirs) > 0 {
		return p.Dirs
	}
	var dirs []string
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), "/usr/local/sbin", "/usr/sbin") {
		if filepath.IsAbs(dir) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// metadata asks an agent to describe itself, for at most 10 s, and caches the
// answer until the program on disk changes.
func (p *Programs) metadata(ctx context.Context, name string) (*agentMetadata, error) {
	path, err := p.find(name)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, diag.Errorf("get the metadata of fence agent %s: %w", name, err)
	}
	p.mu.Lock()
	d := p.cache[path]
	p.mu.Unlock()
	if d != nil && d.modified.Equal(info.ModTime()) && d.size == info.Size() {
		return d.metadata, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, metadataTimeout, diag.Errorf("timed out after %s", metadataTimeout))
	defer cancel()
	// Try standard input first, like every other call. Some agents understand only the option -o.
	m, err := p.readMetadata(ctx, process.Command{Path: path, Stdin: "action=metadata\n", SeparateStdout: true})
	if err != nil && ctx.Err() == nil {
		withOption := process.Command{Path: path, Args: []string{"-o", "metadata"}, SeparateStdout: true}
		if fallback, fallbackErr := p.readMetadata(ctx, withOption); fallbackErr == nil {
			m = fallback
			err = nil
		}
	}
	if err != nil {
		return nil, diag.Errorf("get the metadata of fence agent %s: %w", name, err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cache == nil {
		p.cache = map[string]*cachedMetadata{}
	}
	p.cache[path] = &cachedMetadata{modified: info.ModTime(), size: info.Size(), metadata: m}
	return m, nil
}

func (p *Programs) readMetadata(ctx context.Context, c process.Command) (*agentMetadata, error) {
	out, err := p.Runner.Run(ctx, c)
	if err != nil {
		return nil, err
	}
	if out.Exit != 0 {
		return nil, diag.Errorf("exit code %d: %s", out.Exit, errorText(out))
	}
	return parseMetadata([]byte(out.Stdout))
}
