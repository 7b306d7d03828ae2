package nfs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
)

// The helper daemons of nfs-utils.
const (
	clientTracker = "nfsdcld"    // stores the NFS 4 clients that may reclaim
	mountDaemon   = "rpc.mountd" // tells the kernel what is exported to whom, for all versions
	idMapper      = "rpc.idmapd" // translates the user names of NFS 4 clients that do not send numbers
	statusMonitor = "rpc.statd"  // stores the NFS 3 clients that hold locks
)

// pipeDir is the agent's mount of rpc_pipefs. Distributions mount rpc_pipefs in different places.
func (a *Agent) pipeDir() string { return filepath.Join(a.dir, "rpc_pipefs") }

// trackerPipe exists while the kernel uses nfsdcld.
func (a *Agent) trackerPipe() string { return filepath.Join(a.pipeDir(), "nfsd", "cld") }

// daemonScope selects the server's daemons by their environment, also after an interrupted start.
func (a *Agent) daemonScope(s server) process.Scope {
	return process.Scope{Variable: "HAVEN_NFS=" + a.dir, Since: s.Since}
}

// startDaemons starts the helper daemons, and returns them once they are ready.
func (a *Agent) startDaemons(ctx context.Context, c *agents.Call, s server) (map[string]process.ID, error) {
	commands := [][]string{
		{clientTracker, "-p", a.pipeDir(), "-s", a.state().path(trackerDir)},
		{mountDaemon},
		{idMapper, "-S", "-p", a.pipeDir()},
	}
	if rpcbind.ping(ctx) == nil { // a server for NFS 4 only may have no rpcbind
		commands = append(commands, []string{statusMonitor, "--no-notify", "-P", a.state().path(statdDir)})
	}

	// With a common parent the daemons are in one systemd scope. They start side by side; the check below notices a
	// daemon that has failed.
	var script []string
	for _, command := range commands {
		script = append(script, phrase.Shell(command...)+" &")
	}
	script = append(script, "wait")
	scope := a.daemonScope(s)
	_, err := process.RunChecked(ctx, c.Runner, process.Command{
		Path: "/bin/sh", Args: []string{"-c", strings.Join(script, "\n")}, Env: []string{scope.Variable}, Daemonizes: true,
	})
	if err != nil {
		return nil, diag.Errorf("start the helper daemons: %w", err)
	}

	members, err := scope.Members()
	if err != nil {
		return nil, err
	}
	daemons := map[string]process.ID{}
	for _, command := range commands {
		name := command[0]
		i := slices.IndexFunc(members, func(p process.Process) bool { return p.Command == name })
		if i < 0 {
			return nil, exitedAtStart(name)
		}
		daemons[name] = members[i].ID
	}
	return daemons, awaitTracker(ctx, daemons[clientTracker])
}

// awaitTracker waits until nfsdcld watches for the kernel's pipe. Unlike the other daemons, nfsdcld detaches before it
// is ready, and the kernel waits only a second for nfsdcld.
func awaitTracker(ctx context.Context, id process.ID) error {
	ready, err := process.Await(ctx, process.Remaining(ctx)/2, func() (bool, error) {
		if id.Exited() {
			return false, exitedAtStart(clientTracker)
		}
		descriptors, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", id.PID))
		return slices.ContainsFunc(descriptors, isInotify), err
	})
	if err == nil && !ready {
		return diag.Errorf("%s did not become ready; see journalctl -t %[1]s", phrase.Shell(clientTracker))
	}
	return err
}

func isInotify(descriptor string) bool {
	target, _ := os.Readlink(descriptor)
	return target == "anon_inode:inotify"
}

// exitedAtStart returns the error for a daemon that has exited after it detached.
func exitedAtStart(name string) error {
	return diag.Errorf("%s exited immediately; see journalctl -t %[1]s. If its files are damaged, "+
		"mount the volume and delete %s; clients then lose their locks", phrase.Shell(name), imageName)
}

// killTrackerAfterPipe kills nfsdcld as soon as a stopping nfsd has removed its pipe. Until then the kernel would wait
// 30 s for each answer. From then on nfsdcld spins, and floods the journal.
func (a *Agent) killTrackerAfterPipe(ctx context.Context, tracker process.ID) {
	for exists(a.trackerPipe()) {
		if process.Pause(ctx, 5*time.Millisecond) != nil {
			return
		}
	}
	_ = tracker.Signal(syscall.SIGKILL) // killDaemons checks the result
}

// killDaemons kills the helper daemons. They have nothing to save, because their files must survive a power cut.
func (a *Agent) killDaemons(ctx context.Context, s server) error {
	survivors, err := a.daemonScope(s).Kill(ctx)
	if len(survivors) > 0 {
		return diag.Errorf("still alive after SIGKILL: %s", diag.Own(fmt.Sprint(survivors)))
	}
	return err
}
