package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/version"
	"haven/membership/invitation"
)

// startTimeout is how long a daemon may take to start and join a cluster.
const startTimeout = time.Minute

// installer makes this machine a node. It holds the state of one init or join.
type installer struct {
	env     *Env
	listen  config.Listen // for the daemon that join starts
	spawned bool          // this command has started haven run in the background
}

func joinCommand(env *Env) *cobra.Command {
	g := invitation.Guest{Version: version.Number()}
	var port uint16
	cmd := &cobra.Command{
		Use: "join ADDRESS", Short: "Join the cluster of the node at ADDRESS",
		Long: `Makes this machine a node. It reads the token printed by haven init or haven invite from standard
input. Before either side writes anything, both check that they reach each other over UDP
on every link. On failure nothing is left behind, and the token stays valid. If it is cut off, run it again.

A machine with the name of a dead node replaces that node, also at another address. The old
machine is then no longer part of the cluster. That is refused while it is heard, and while it
may still run a group.

If this machine is what it would make it, it succeeds without a change, and needs no token.`,
		Example: "  haven join 10.0.0.11\n  haven join --witness 10.0.0.11 < token",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return Usagef("haven join %s asks for the token: as an argument others would see it in the list of processes", args[0])
			}
			return RangeArgs(1, 1, "the address of which node?")(cmd, args)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			installer := &installer{env: env}
			if err := installer.chooseInstanceAndPorts(&g, port); err != nil {
				return err
			}
			return installer.join(cmd.Context(), &g, args[0])
		},
	}
	cmd.Flags().StringArrayVar(&g.Addresses, "address", nil,
		"this machine's address on a link of the cluster, once for each link (default: those in the networks of the other node)")
	cmd.Flags().BoolVar(&g.Witness, "witness", false, "it only votes, and runs nothing; this needs no root, and works behind NAT")
	cmd.Flags().Uint16Var(&port, "port", 0, "the port at which the others reach this machine (default: the cluster's; "+
		"for a witness without root, with --dir or with --instance, the first free one from 6940)")
	cmd.Flags().Var(&g.Listen, "listen", "the daemon's ADDRESS:PORT behind a published port; --address and --port are then those outside")
	return cmd
}

// join reads a token from standard input, and joins the cluster of the node at address.
func (inst *installer) join(ctx context.Context, g *invitation.Guest, address string) error {
	existing, err := inst.findMember(ctx)
	if err != nil {
		return err
	}
	if existing != nil {
		return printMember(inst.env, existing, existing.differsFromJoin(ctx, g, address))
	}

	g.Name, err = os.Hostname()
	if err != nil {
		return Errorf(api.CodeError, "%v", err)
	}
	g.Progress = func(format string, a ...any) {
		if !inst.env.JSON {
			inst.env.Printf(format+"\n", a...)
		}
	}
	warnAboutHost(ctx, inst.env)
	if inst.env.interactive {
		fmt.Fprint(inst.env.Err, "token: ")
	}
	token, err := bufio.NewReader(inst.env.In).ReadString('\n')
	if strings.TrimSpace(token) == "" {
		if err != nil && !errors.Is(err, io.EOF) {
			return Errorf(api.CodeError, "the token cannot be read: %v", err)
		}
		return Usagef("no token was given: haven invite makes one on a node")
	}
	granted, err := g.Ask(ctx, address, token)
	if err != nil {
		return Errorf(api.CodeError, "%v\nnothing has been changed", err)
	}
	defer granted.Close()
	writeKey := func() error { return granted.Keys.Write(inst.env.instance.Key()) }
	joined := func() error {
		if err := granted.Wait(); err != nil && !hasJoined(ctx, inst.env, granted.File) { // the final message may have been lost
			return err
		}
		return nil
	}
	if err := inst.becomeNode(ctx, granted.File, writeKey, joined); err != nil {
		return err
	}

	// The node has joined either way, but a status right after this command should not show it as pending.
	awaitReport(ctx, inst.env, isOnline)
	printJoined(inst.env, joinResult{Cluster: granted.Cluster, Node: g.Name, Changed: true, Replaced: granted.Replaces}, granted.File)
	inst.printBootHint()
	return nil
}

// joinResult is what init and join print as JSON.
type joinResult struct {
	Cluster  string `json:"cluster"`
	Node     string `json:"node"`
	Changed  bool   `json:"changed"`
	Replaced bool   `json:"replaced,omitempty"`
}

func printJoined(env *Env, r joinResult, file string) {
	if env.JSON {
		env.PrintJSON(r)
		return
	}
	env.Printf("%s is a node of %s: %s\n", r.Node, r.Cluster, env.CommandLine("status"))
	if r.Replaced {
		env.Printf("It has replaced the old %s. Keep that machine off: it stops its groups only when it hears another node.\n"+
			"If %[1]s has a fence device, check that it switches this machine.\n", r.Node)
	}
	in, err := haventoml.Parse(env.instance.Config(), []byte(file))
	if err != nil {
		return
	}
	hasWitness := slices.ContainsFunc(in.Cluster.Nodes, func(n config.Node) bool { return n.Witness })
	if len(in.Cluster.Voters()) == 2 && !hasWitness {
		env.Printf("Two nodes cannot tell a dead peer from a network partition, in which both would run the groups. A witness, however\n" +
			"small, solves that: run haven invite --witness here, and on a third machine haven join --witness ADDRESS\n")
	}
}

// checkNotANode returns an error if this machine has cluster files or a daemon that init or join would replace.
func checkNotANode(ctx context.Context, env *Env) error {
	if os.Geteuid() != 0 && env.instance.Unit() != "" {
		return Errorf(api.CodeNoPermission, "only root can make this machine a node: run this as root")
	}
	client := env.Dial()
	defer client.Close()
	if r, err := client.Status(ctx); err == nil {
		return Errorf(api.CodeError, "this machine is a node of %s already: run haven leave first", r.Cluster)
	}
	if env.RemovalMessage() != "" {
		return Errorf(api.CodeError, "this machine has been removed from a cluster, and still has its files: run haven leave first")
	}
	if env.instance.HasStore() {
		return Errorf(api.CodeError, "this machine has the log of a cluster, but havend does not answer: nothing has been changed; "+
			"%s, or move %s away if it is not needed", startCommand(env), env.instance.State())
	}
	paths := []string{env.instance.Config(), env.instance.Key()}
	if of, err := os.ReadDir(env.instance.State()); err == nil && len(of) > 0 {
		paths = append(paths, filepath.Join(env.instance.State(), of[0].Name()))
	}
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			return Errorf(api.CodeError, "%s exists, from another cluster: nothing has been changed; move it away if it is not needed", path)
		} else if !errors.Is(err, os.ErrNotExist) {
			return Errorf(api.CodeError, "%v", err)
		}
	}
	return nil
}

// becomeNode makes this machine a node: it writes the files and starts the daemon. joined waits for
// the other nodes to agree; it is nil for the first node. On error it removes everything that it created.
func (inst *installer) becomeNode(ctx context.Context, text string, writeKey, awaitJoined func() error) (err error) {
	if err := checkNotANode(ctx, inst.env); err != nil {
		return err
	}
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // finish even if the terminal goes away
	if err := inst.env.instance.MakeDir(); err != nil {
		return Errorf(api.CodeError, "%v", err)
	}
	marker, err := lockUnfinished(inst.env, os.O_CREATE|os.O_EXCL) // fails if another init or join is running
	if err != nil {
		return Errorf(api.CodeError, "%v", err)
	}
	defer marker.Close()
	err = marker.Sync()
	if err == nil {
		err = writeKey()
	}
	if err != nil {
		return Errorf(api.CodeError, "%v", errors.Join(err, os.Remove(marker.Name())))
	}
	defer func() {
		if err != nil {
			err = rollBack(ctx, inst.env, err)
		}
	}()
	if err := writeNew(inst.env.instance.Config(), text); err != nil {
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
	case awaitJoined != nil && inst.env.instance.HasStore() && awaitJoined() == nil:
		// The daemon exited after the others had admitted it. They count on this node, so its files must stay.
		err = nil
		if restartErr := inst.startDaemon(ctx); restartErr != nil {
			fmt.Fprintf(inst.env.Err, "warning: this machine has joined, but its daemon has ended: %v\n", restartErr)
		}
	}
	if err == nil {
		_ = os.Remove(marker.Name()) // or else the next init or join does
	}
	return err
}

// rollBack undoes a failed init or join, even if ctx has ended. It returns cause with the result of the cleanup.
func rollBack(ctx context.Context, env *Env, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()

	stopErr := disableDaemon(ctx, env)
	removeErr := removeNodeFiles(env)
	if err := errors.Join(stopErr, removeErr); err != nil {
		return Errorf(api.CodeError, "%v\nthe cleanup failed, finish it by hand: %v", cause, err)
	}
	return Errorf(api.CodeError, "%v\nnothing has been left behind", cause)
}

// writeNew writes a file that may hold passwords, and returns when it is on the disk.
func writeNew(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// joinTimeout is how long a join may still succeed after the inviting daemon has gone: that daemon
// restarts, or another node takes over from it.
const joinTimeout = 15 * time.Second

// awaitReport returns when the status fulfils a condition, when the daemon does not answer, or after joinTimeout.
func awaitReport(ctx context.Context, env *Env, done func(control.Report) bool) {
	client := env.Dial()
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for r, err := range client.Watch(ctx) {
		if err != nil || done(r) {
			return
		}
	}
}

// hasJoined reports whether the local daemon joins within joinTimeout, with file in force. It checks
// once even if ctx is done, because the other nodes then already count on this one.
func hasJoined(ctx context.Context, env *Env, file string) bool {
	given, err := haventoml.Parse(env.instance.Config(), []byte(file))
	if err != nil {
		return false
	}
	joined := func(r control.Report) bool {
		inCluster := r.Quorum && !r.Alone && r.Waiting == ""
		hasConfig := r.Digest == given.Digest || given.Cluster.IsWitness(r.Node)
		return inCluster && hasConfig && r.Pending == ""
	}
	client := env.Dial()
	defer client.Close()
	awaitReport(ctx, env, joined)
	r, err := client.Status(context.WithoutCancel(ctx))
	return err == nil && joined(r)
}

// awaitBootstrap waits until the first node's daemon has formed its cluster.
func awaitBootstrap(ctx context.Context, env *Env) error {
	client := env.Dial()
	defer client.Close()
	waitingFor := "it has not answered"
	for r, err := range client.Watch(ctx) {
		if err != nil {
			return fmt.Errorf("the daemon has formed no cluster: %s: %w", waitingFor, err)
		}
		if r.Quorum && r.Coordinator != "" && r.Waiting == "" {
			return nil
		}
		waitingFor = r.Waiting
	}
	return errors.New("the daemon has ended: " + env.LogCommand())
}

// removeNodeFiles removes the configuration, the state and the key, with which the machine could rejoin.
func removeNodeFiles(env *Env) (err error) {
	paths := []string{env.instance.Config(), env.instance.Key(), env.instance.Listen()} // in the order that resume expects
	if env.instance.Usual() {
		// Only empty the directory: it may be a mount point.
		of, _ := os.ReadDir(env.instance.State())
		for _, f := range of {
			paths = append(paths, filepath.Join(env.instance.State(), f.Name()))
		}
	} else { // another user may have put a symbolic link there, which RemoveAll does not follow
		paths = append(paths, env.instance.State())
	}
	for _, path := range append(paths, env.instance.Unfinished()) {
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}
