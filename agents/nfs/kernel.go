package nfs

import (
	"bufio"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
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

// clientState says what an NFS 4 client would lose if the next server did not know it.
type clientState int

const (
	holdsNothing clientState = iota
	// holdsOnlyOpens means that the client reopens its files by their handles, which needs NFS 4.1 and no grace period.
	holdsOnlyOpens
	// holdsMore is also the state in doubt. A delegation lets a client open and lock without telling the server.
	holdsMore
)

// expireClients removes the NFS 4 clients that have nothing to reclaim, from the kernel and from nfsdcld. If no client
// holds more than open files, it removes all, so that the next server has no grace period. No client may be able to reach
// the server: a client would lose a lock acquired between the check and the removal.
func (k kernel) expireClients(ctx context.Context) error {
	clients, err := filepath.Glob(filepath.Join(k.root, clientsDir, "*"))
	if err != nil {
		return err
	}
	var states []clientState
	for _, client := range clients {
		states = append(states, stateOfClient(client))
	}
	needsGrace := slices.Contains(states, holdsMore)
	for i, client := range clients {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if states[i] == holdsNothing || !needsGrace {
			err = errors.Join(err, os.WriteFile(filepath.Join(client, "ctl"), []byte("expire\n"), 0))
		}
	}
	return err
}

// sharedOpen matches the line of an open file that denies nothing to other clients. The file's name comes later in the line.
var sharedOpen = regexp.MustCompile(`^- 0x[0-9a-f]+: \{ type: open, access: [rw-]{2}, deny: --,`)

// stateOfClient reads a client's directory in clientsDir.
func stateOfClient(dir string) clientState {
	file, err := os.Open(filepath.Join(dir, "states"))
	if err != nil {
		return holdsMore
	}
	defer file.Close()
	state := holdsNothing
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		if !sharedOpen.Match(lines.Bytes()) {
			return holdsMore
		}
		state = holdsOnlyOpens
	}
	if lines.Err() != nil || state == holdsOnlyOpens && !reopensByHandle(dir) {
		return holdsMore
	}
	return state
}

// reopensByHandle reports whether a client is known to be Linux with NFS 4.1 or later, which says so in its name.
func reopensByHandle(dir string) bool {
	info, _ := os.ReadFile(filepath.Join(dir, "info"))
	return linuxWithSessions.Match(info)
}

var linuxWithSessions = regexp.MustCompile(`(?m)^name: "Linux NFSv4\.[1-9]`)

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
