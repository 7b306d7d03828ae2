// Package setup implements haven init, invite, join and leave. It creates and removes a node's files, and starts
// and stops its daemon.
package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
)

// startTimeout is how long a daemon may take to start and join a cluster.
const startTimeout = time.Minute

// installer makes this machine a node. It holds the state of one init or join.
type installer struct {
	env     *cli.Env
	listen  config.Listen // for the daemon that join starts
	spawned bool          // this command has started haven run in the background
}

// checkNotANode returns an error if this machine has cluster files or a daemon that init or join would replace.
func checkNotANode(ctx context.Context, env *cli.Env) error {
	if os.Geteuid() != 0 && env.Instance.Unit() != "" {
		return cli.Errorf(api.CodeNoPermission, "only root can make this machine a node: run this as root")
	}
	if r, err := env.Dial().Status(ctx); err == nil {
		return cli.Errorf(api.CodeError, "this machine is already a member of %s: run haven leave first", r.Cluster)
	}
	if env.RemovalMessage() != "" {
		return cli.Errorf(api.CodeError,
			"this machine was removed from a cluster, but still has its files: run haven leave first")
	}
	if env.Instance.HasStore() {
		return cli.Errorf(api.CodeError,
			"this machine has the state of a cluster, but havend is not responding: nothing has been changed; run %s, or move %s aside if it is not needed",
			startCommand(env), env.Instance.StateDir())
	}

	paths := []string{env.Instance.Config(), env.Instance.Key()}
	if of, err := os.ReadDir(env.Instance.StateDir()); err == nil && len(of) > 0 {
		paths = append(paths, filepath.Join(env.Instance.StateDir(), of[0].Name()))
	}
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			return cli.Errorf(api.CodeError,
				"%s exists and belongs to another cluster: nothing has been changed; move it aside if it is not needed", path)
		} else if !errors.Is(err, os.ErrNotExist) {
			return cli.Errorf(api.CodeError, "%v", err)
		}
	}
	return nil
}

// becomeNode makes this machine a node: it writes the files and starts the daemon. awaitJoined waits for the other
// nodes to agree, and is nil for the first node. On error becomeNode removes everything that it created.
func (inst *installer) becomeNode(ctx context.Context, text string, writeKey, awaitJoined func() error) (err error) {
	if err := checkNotANode(ctx, inst.env); err != nil {
		return err
	}
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // finish even if the terminal goes away
	if err := inst.env.Instance.MakeDir(); err != nil {
		return cli.Errorf(api.CodeError, "%v", err)
	}

	marker, err := lockUnfinished(inst.env, os.O_CREATE|os.O_EXCL) // fails if another init or join is running
	if err != nil {
		return cli.Errorf(api.CodeError, "%v", err)
	}
	defer marker.Close()
	err = marker.Sync()
	if err == nil {
		err = writeKey()
	}
	if err != nil {
		return cli.Errorf(api.CodeError, "%v", errors.Join(err, os.Remove(marker.Name())))
	}
	defer func() {
		if err != nil {
			err = rollBack(ctx, inst.env, err)
		}
	}()
	if err := writeNew(inst.env.Instance.Config(), text); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err = inst.startDaemon(ctx)
	switch {
	case err == nil && awaitJoined == nil:
		err = awaitBootstrap(ctx, inst.env)
	case err == nil:
		err = awaitJoined()
	case awaitJoined != nil && inst.env.Instance.HasStore() && awaitJoined() == nil:
		// The daemon exited after the cluster had admitted this node. The other nodes count on this node, so its files
		// must stay.
		err = nil
		if restartErr := inst.startDaemon(ctx); restartErr != nil {
			fmt.Fprintf(inst.env.Err, "warning: this machine has joined, but its daemon has exited: %v\n", restartErr)
		}
	}
	if err == nil {
		_ = os.Remove(marker.Name()) // or else the next init or join does
	}
	return err
}

// rollBack undoes a failed init or join, even if ctx has ended. It returns cause with the result of the cleanup.
func rollBack(ctx context.Context, env *cli.Env, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()

	stopErr := disableDaemon(ctx, env)
	removeErr := removeNodeFiles(env)
	if err := errors.Join(stopErr, removeErr); err != nil {
		return cli.Errorf(api.CodeError, "%v\nthe cleanup failed and must be finished manually: %v", cause, err)
	}
	return cli.Errorf(api.CodeError, "%v\nall changes have been rolled back", cause)
}

// writeNew writes a file that may hold passwords, and returns when the file is on the disk.
func writeNew(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// awaitBootstrap waits until the first node's daemon has formed its cluster.
func awaitBootstrap(ctx context.Context, env *cli.Env) error {
	waitingFor := "no response"
	err := env.Dial().Await(ctx, func(r control.Report) bool {
		waitingFor = r.Waiting
		return r.Quorum && r.Coordinator != "" && r.Waiting == ""
	})
	if err != nil {
		return fmt.Errorf("the daemon failed to form a cluster: %s: %w", waitingFor, err)
	}
	return nil
}

// removeNodeFiles removes the configuration, the state and the key, with which the machine could rejoin.
func removeNodeFiles(env *cli.Env) (err error) {
	paths := []string{env.Instance.Config(), env.Instance.Key(), env.Instance.Listen()} // in the order that resume expects
	if env.Instance.IsDefault() {
		// Only empty the directory: it may be a mount point.
		of, _ := os.ReadDir(env.Instance.StateDir())
		for _, f := range of {
			paths = append(paths, filepath.Join(env.Instance.StateDir(), f.Name()))
		}
	} else { // another user may have replaced the directory by a symbolic link, which RemoveAll does not follow
		paths = append(paths, env.Instance.StateDir())
	}
	for _, path := range append(paths, env.Instance.SetupMarker()) {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}
