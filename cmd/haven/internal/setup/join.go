package setup

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/doctor"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/instance"
	"haven/internal/usertext"
	"haven/internal/version"
	"haven/membership/invitation"
)

// The range of ports for witnesses that cannot use the cluster's port, which may need root or be taken by
// another cluster.
const (
	firstWitnessPort = 6940
	witnessPorts     = 100
)

// chooseInstanceAndPorts chooses the instance and the ports of a machine that joins. port is the value of --port.
func (inst *installer) chooseInstanceAndPorts(g *invitation.Guest, port uint16) error {
	if !g.Witness && (inst.env.Instance.Name != "" || os.Geteuid() != 0) {
		if inst.env.Instance.Name != "" {
			return cli.Usagef("an instance of havend@.service is unprivileged and can only be a witness: add --witness")
		}
		return cli.Errorf(api.CodeNoPermission,
			"only root can make this machine a node: run this as root, or add --witness")
	}
	if inst.env.Instance.IsDefault() && os.Geteuid() != 0 {
		own, err := instance.ForUser()
		if err != nil {
			return cli.Usagef("%v: choose a directory with --dir", err)
		}
		inst.env.SelectInstance(own)
	}
	inst.listen = g.Listen
	switch {
	case port != 0:
		g.Ports = []int{int(port)}
	case g.Listen.Port != 0:
		g.Ports = []int{int(g.Listen.Port)}
	case g.Witness && !inst.env.Instance.IsDefault():
		taken := otherInstancePorts(inst.env)
		for p := firstWitnessPort; p < firstWitnessPort+witnessPorts; p++ {
			if !slices.Contains(taken, p) {
				g.Ports = append(g.Ports, p)
			}
		}
	}
	return nil
}

// otherInstancePorts returns the ports in the files of the other instances. Their daemons may be stopped just now.
func otherInstancePorts(env *cli.Env) (ports []int) {
	for _, other := range instance.ListNamed() {
		if file, err := haventoml.Load(other.Config()); err == nil && other != env.Instance {
			for _, n := range file.Cluster.Nodes {
				ports = append(ports, n.Port)
			}
		}
	}
	return ports
}

// JoinCommand returns the command "haven join".
func JoinCommand(env *cli.Env) *cobra.Command {
	g := invitation.Guest{Version: version.Number()}
	var port uint16
	cmd := &cobra.Command{
		Use:     "join ADDRESS",
		Short:   "Join the cluster of the node at ADDRESS",
		Long:    joinHelp,
		Example: "  haven join 10.0.0.11\n  haven join --witness 10.0.0.11 < token",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return cli.Usagef("join %s prompts for the token: as an argument, it would be visible in the process list",
					args[0])
			}
			return cli.RangeArgs(1, 1, "specify the address of an existing node")(cmd, args)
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
		"this node's `address` on a cluster link; repeat for each link (default: its addresses in the other node's subnets)")
	cmd.Flags().BoolVar(&g.Witness, "witness", false,
		"join as a witness, which votes but runs no resources; works without root and behind NAT")
	cmd.Flags().Uint16Var(&port, "port", 0, "the `port` at which the other nodes reach this one (default: the cluster's; "+
		"for a witness without root, with --dir or with --instance, the first free port from 6940)")
	cmd.Flags().Var(&g.Listen, "listen",
		"the `ADDRESS:PORT` on which the daemon listens, if --address and --port are published by a container")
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
		return cli.Errorf(api.CodeError, "%v", err)
	}
	g.Progress = func(format string, a ...any) {
		inst.env.PrintText(format+"\n", a...)
	}
	doctor.WarnAboutHost(ctx, inst.env)
	if inst.env.Interactive {
		fmt.Fprint(inst.env.Err, "token: ")
	}

	token, err := readToken(inst.env.In)
	if strings.TrimSpace(token) == "" {
		if err != nil && !errors.Is(err, io.EOF) {
			return cli.Errorf(api.CodeError, "failed to read the token: %v", err)
		}
		return cli.Usagef("no token given: run haven invite on an existing node to create one")
	}

	granted, err := g.Ask(ctx, address, token)
	if err != nil {
		return cli.Errorf(api.CodeError, "%v\nnothing has been changed", err)
	}
	defer granted.Close()
	writeKey := func() error { return granted.Keys.Write(inst.env.Instance.Key()) }
	joined := func() error {
		// the final message may have been lost
		if err := granted.Wait(); err != nil && !hasJoined(ctx, inst.env, granted.File) {
			return err
		}
		return nil
	}
	if err := inst.becomeNode(ctx, granted.File, writeKey, joined); err != nil {
		return err
	}

	// The node has joined either way, but a status right after this command should not show the node as pending.
	awaitReport(ctx, inst.env, isOnline)
	printJoined(inst.env, JoinResult{Cluster: granted.Cluster, Node: g.Name, Changed: true, Replaced: granted.Replaces},
		g.Witness, granted.File)
	inst.printBootHint()
	return nil
}

// JoinResult is what init and join print as JSON.
type JoinResult struct {
	// Cluster is the name of the cluster.
	Cluster string `json:"cluster"`
	// Node is the name of this node.
	Node string `json:"node"`
	// Changed is false if the machine already was that node.
	Changed bool `json:"changed"`
	// Replaced is true if the machine has replaced a dead node.
	Replaced bool `json:"replaced,omitempty"`
}

// role names a member's part in messages.
func role(witness bool) string {
	if witness {
		return "witness"
	}
	return "node"
}

func printJoined(env *cli.Env, r JoinResult, witness bool, file string) {
	if env.JSON {
		env.PrintJSON(r)
		return
	}
	env.Printf("%s is a %s of cluster %s; to see its state, run: %s\n", r.Node, role(witness), r.Cluster, env.CommandLine("status"))
	if r.Replaced {
		env.Printf("It has replaced the old %s. Keep that machine powered off: it stops its groups only once it can reach another node.\n"+
			"If %[1]s has a fence device, check that it controls this machine's power.\n", r.Node)
	}
	in, err := haventoml.Parse(env.Instance.Config(), []byte(file))
	if err != nil {
		return
	}
	hasWitness := slices.ContainsFunc(in.Cluster.Nodes, func(n config.Node) bool { return n.Witness })
	if len(in.Cluster.Voters()) == 2 && !hasWitness {
		env.Printf("Two nodes cannot distinguish a dead peer from a network partition, in which both would run the groups (split brain).\n" +
			"To prevent that, add a witness: run haven invite --witness here, and haven join --witness ADDRESS on any third machine\n")
	}
}

// joinTimeout is how long a join may still succeed after the inviting daemon has gone: that daemon
// restarts, or another node takes over from it.
const joinTimeout = 15 * time.Second

// awaitReport returns when the status fulfils a condition, when the daemon does not answer, or after joinTimeout.
func awaitReport(ctx context.Context, env *cli.Env, done func(control.Report) bool) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	_ = env.Dial().Await(ctx, done)
}

// hasJoined reports whether the local daemon joins within joinTimeout, with file in force. It checks once even if ctx
// is done, because the other nodes then already count on this node.
func hasJoined(ctx context.Context, env *cli.Env, file string) bool {
	given, err := haventoml.Parse(env.Instance.Config(), []byte(file))
	if err != nil {
		return false
	}
	joined := func(r control.Report) bool {
		inCluster := r.Quorum && !r.Alone && r.Waiting == ""
		hasConfig := r.Digest == given.Digest || given.Cluster.IsWitness(r.Node)
		return inCluster && hasConfig && r.Pending == ""
	}
	client := env.Dial()
	awaitReport(ctx, env, joined)
	r, err := client.Status(context.WithoutCancel(ctx))
	if err != nil || !joined(r) {
		return false
	}

	// The operator's next step may rely on this node's vote. The join has succeeded even if the vote comes late.
	awaitReport(ctx, env, func(r control.Report) bool {
		self, _ := r.FindNode(r.Node)
		return !self.AwaitsVote
	})
	return true
}

// readToken returns the first line of the input, which may be a file that has been saved on another machine.
func readToken(in io.Reader) (string, error) {
	const maxSize = 4096 // bytes; what is cut off there is refused like any other text that is no token
	line, err := bufio.NewReader(io.LimitReader(in, maxSize)).ReadBytes('\n')
	return string(usertext.Decode(bytes.TrimSuffix(line, []byte("\n")))), err
}
