package nfs

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/internal/process"
)

// The kernel's control files; see nfsd(7).
const (
	nfsdDir        = "/proc/fs/nfsd"
	threadsFile    = nfsdDir + "/threads"
	versionsFile   = nfsdDir + "/versions"
	unlockFile     = nfsdDir + "/unlock_filesystem"
	nfsdGraceFile  = nfsdDir + "/v4_end_grace"
	clientsDir     = nfsdDir + "/clients"
	lockdGraceFile = "/proc/fs/lockd/nlm_end_grace"
	leasesFile     = "/proc/sys/fs/leases-enable"
)

// kernel is nfsd and lockd, as the system's files show them.
type kernel struct {
	root string
}

func (a *Agent) kernel() kernel { return kernel{root: a.root} }

// read returns the content of a small file, or "" if it cannot be read.
func (k kernel) read(file string) string {
	b, _ := os.ReadFile(filepath.Join(k.root, file))
	return strings.TrimSpace(string(b))
}

// nfsdRuns reports whether the server has threads.
func (k kernel) nfsdRuns() bool {
	threads := k.read(threadsFile)
	return threads != "" && threads != "0"
}

// nfsdMayRun is like nfsdRuns, but is also true if the number of threads cannot be read.
func (k kernel) nfsdMayRun() bool {
	threads, err := os.ReadFile(filepath.Join(k.root, threadsFile))
	return !errors.Is(err, os.ErrNotExist) && strings.TrimSpace(string(threads)) != "0"
}

func (k kernel) servesVersion(version string) bool {
	return slices.Contains(strings.Fields(k.read(versionsFile)), "+"+version)
}

// The two files say whether the grace period has ended. A zero byte may follow.
func (k kernel) nfsdInGrace() bool  { return strings.HasPrefix(k.read(nfsdGraceFile), "N") }
func (k kernel) lockdInGrace() bool { return strings.HasPrefix(k.read(lockdGraceFile), "N") }

// allowDelegations switches the file leases of the node, on which nfsd builds its delegations. A client keeps a
// delegation for minutes after it has closed the file, and the next server would have to wait for that client.
func (k kernel) allowDelegations(allowed bool) error {
	value := "0\n"
	if allowed {
		value = "1\n"
	}
	return os.WriteFile(filepath.Join(k.root, leasesFile), []byte(value), 0)
}

// expireStateless removes the NFS 4 clients that have nothing to reclaim, from the kernel and from nfsdcld. A
// delegation counts as state, because it lets a client open and lock without telling the server. No client may be able
// to reach the server: a client would lose a lock acquired between the check and the removal.
func (k kernel) expireStateless(ctx context.Context) error {
	clients, err := filepath.Glob(filepath.Join(k.root, clientsDir, "*"))
	if err != nil {
		return err
	}
	for _, client := range clients {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if isEmpty(filepath.Join(client, "states")) {
			err = errors.Join(err, os.WriteFile(filepath.Join(client, "ctl"), []byte("expire\n"), 0))
		}
	}
	return err
}

// isEmpty reports whether a file is known to have no content. The kernel's files report no size.
func isEmpty(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	_, err = file.Read(make([]byte, 1))
	return errors.Is(err, io.EOF)
}

// unloadedModules returns the modules that the server needs and cannot use yet.
func (k kernel) unloadedModules() []string {
	return slices.DeleteFunc([]string{"nfsd", "loop"}, func(name string) bool {
		dir := filepath.Join("/sys/module", name)
		state := k.read(filepath.Join(dir, "initstate"))
		builtIn := state == "" && exists(filepath.Join(k.root, dir))
		return builtIn || state == "live"
	})
}

const (
	// loadTimeout limits modprobe.
	loadTimeout = time.Minute
	// loadPatience is how long another program, such as proc-fs-nfsd.mount, gets to finish loading a module.
	loadPatience = 3 * time.Second
)

// loadModules loads the missing modules. The kernel answers "Device or resource busy" if another load of the module
// fails meanwhile, or has failed and left something registered. SIGKILL makes a load fail halfway, so modprobe is not
// interrupted when ctx ends, which happens for Standby whenever an operation begins.
func (k kernel) loadModules(ctx context.Context, c *agents.Call) error {
	load := func() error {
		modules := k.unloadedModules()
		if len(modules) == 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loadTimeout)
		defer cancel()
		return run(ctx, c, "modprobe", append([]string{"-a"}, modules...)...)
	}
	err := load()
	if err == nil || process.Pause(ctx, loadPatience) != nil {
		return err
	}
	return load()
}
