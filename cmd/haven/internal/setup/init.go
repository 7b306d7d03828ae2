package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/doctor"
	"haven/config/haventoml"
	"haven/config/key"
	"haven/internal/diag"
	"haven/internal/network"
	"haven/membership/invitation"
	"haven/problem"
)

// InitCommand returns the command "haven init".
func InitCommand(env *cli.Env) *cobra.Command {
	var opts initOptions
	cmd := &cobra.Command{
		Use:               "init [VIRTUAL-IP/PREFIX]",
		Short:             "Create a cluster with this machine as its first node",
		Long:              initHelp,
		Example:           "  haven init 10.0.0.100/24\n  haven init --name office --address 10.0.0.11 --address 192.168.9.11",
		Args:              cobra.MatchAll(cli.RangeArgs(0, 1, "expected at most one virtual IP"), validateServiceAddress),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			installer := &installer{env: env}
			opts.customTiming = cmd.Flags().Changed("profile") || cmd.Flags().Changed("deadtime")
			if len(args) == 1 {
				opts.virtualIP = args[0]
			}
			return installer.initCluster(cmd.Context(), opts)
		},
	}
	cmd.Flags().StringVar(&opts.name, "name", "haven", "the cluster's `name`, which cannot be changed later")
	cmd.Flags().StringVar(&opts.profile, "profile", "",
		"the timing `profile`: normal (deadtime 2s, the default), fast (200ms) or classic (30s)")
	cmd.Flags().StringVar(&opts.deadtime, "deadtime", "",
		"the `time` without a heartbeat after which a node is declared dead, such as 1s (default: from the profile)")
	cmd.Flags().StringArrayVar(&opts.addresses, "address", nil,
		"this node's `address` on a cluster link; repeat for up to three links (default: its address in the virtual IP's subnet, or else on its default route)")
	return cmd
}

// initOptions holds the argument and the flags of haven init.
type initOptions struct {
	virtualIP    string // ADDRESS/BITS; empty: the cluster gets no group
	name         string
	profile      string
	deadtime     string
	customTiming bool     // --profile or --deadtime was given
	addresses    []string // of this machine
}

// initCluster creates a cluster with this machine as its only node, and prints a token for the next one.
func (inst *installer) initCluster(ctx context.Context, opts initOptions) error {
	existing, err := inst.findMember(ctx)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		return cli.Errorf(api.CodeError, "%v", err)
	}

	addresses := opts.addresses
	if existing != nil && len(addresses) == 0 {
		addresses = existing.self.Addresses
	}
	if len(addresses) == 0 {
		addresses, err = defaultAddress(opts.virtualIP)
		if err != nil {
			return cli.Errorf(api.CodeError, "%v", err)
		}
	}

	text := haventoml.InitialFile(opts.name, host, addresses, opts.virtualIP)
	text = haventoml.WithTiming(text, opts.profile, opts.deadtime)
	first, err := haventoml.Parse(inst.env.Instance.Config(), []byte(text))
	if err != nil {
		return cli.Errorf(api.CodeUsage, "the resulting configuration is invalid:\n%v", err)
	}
	if existing != nil {
		return printMember(inst.env, existing, existing.differsFromInit(&first.Cluster, opts.customTiming))
	}

	doctor.WarnAboutHost(ctx, inst.env)
	if opts.virtualIP != "" && !inst.env.JSON && outsideNetworks(opts.virtualIP) {
		doctor.PrintFinding(inst.env, problem.Problem{
			Level:    problem.Warn,
			Headline: opts.virtualIP + " is not in any subnet of this node",
			Impact:   "clients may be unable to reach it",
			Fix:      reinitHint,
		}, "")
	}

	generateKey := func() error { return key.Generate(inst.env.Instance.Key()) }
	if err := inst.becomeNode(ctx, text, generateKey, nil); err != nil {
		return err
	}
	if !inst.env.JSON {
		inst.env.Printf("cluster %s is running on %s (%s); its configuration is %s\n",
			opts.name, host, strings.Join(addresses, ", "), inst.env.Instance.Config())
		warnIfDown(ctx, inst.env)
	}
	return invite(ctx, inst.env, &JoinResult{Cluster: opts.name, Node: host, Changed: true}, false)
}

// validateServiceAddress checks the argument of init, if there is one.
func validateServiceAddress(_ *cobra.Command, args []string) error {
	for _, word := range args {
		if address, _, _ := strings.Cut(word, "/"); net.ParseIP(address) == nil {
			return cli.Usagef("%q is not an IP address: specify an unused address as the virtual IP, such as 10.0.0.100/24",
				word)
		}
	}
	return nil
}

const reinitHint = "if the address is wrong, run haven leave, then haven init with an unused address in your subnet"

// warnIfDown waits for the first start of a new cluster's group, and says why the start has failed. A failure is only a
// warning: during a migration, another machine has the address until Haven is ready.
func warnIfDown(ctx context.Context, env *cli.Env) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for r, err := range env.Dial().Watch(ctx) {
		if err != nil || len(r.Groups) == 0 || r.Groups[0].State == api.GroupRunning {
			return
		}
		for _, x := range r.Groups[0].Resources {
			if x.Reason != "" {
				doctor.PrintFinding(env, problem.Problem{
					Level:    problem.Warn,
					Headline: "group " + r.Groups[0].Name + " is not running",
					Cause:    diag.Join(x.Reason, x.Output),
					Fix:      reinitHint,
				}, "")
				return
			}
		}
	}
}

// outsideNetworks reports whether a service address is in none of this machine's networks, for instance because it was
// copied from an example. That is only a warning: the address may be routed to this machine.
func outsideNetworks(service string) bool {
	service, _, _ = strings.Cut(service, "/")
	ip, err := netip.ParseAddr(service)
	if err != nil {
		return false
	}
	v, err := network.Current()
	return err == nil && len(v.Covering(ip)) == 0 && len(v.Find(ip)) == 0
}

// defaultAddress returns this machine's source address towards the service address, or else that of
// its default route.
func defaultAddress(service string) ([]string, error) {
	service, _, _ = strings.Cut(service, "/")
	for _, to := range []string{service, "192.0.2.1", "2001:db8::1"} {
		far, err := netip.ParseAddr(to)
		if err != nil {
			continue
		}
		// The two addresses are equal if this machine has the service address already.
		if own, err := invitation.SourceAddress(to); err == nil && own != far.String() {
			return []string{own}, nil
		}
	}
	if own, err := invitation.SourceAddress(service); err == nil && own == service {
		return nil, fmt.Errorf(
			"%s is already assigned to this machine: choose an unused address as the virtual IP, or specify the node's own address with --address", service)
	}
	return nil, errors.New("this machine has no default route: use --address to specify the address at which the other nodes can reach it")
}
