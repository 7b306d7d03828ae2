package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/control"
	"haven/convert/changeover"
	"haven/internal/network"
	"haven/internal/phrase"
	"haven/internal/version"
	"haven/problem"
	"haven/readiness/doctor"
)

// PreflightCommand returns the command "haven convert preflight".
func PreflightCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "preflight MANAGER [FILE=CHECKSUM…] [SCRIPT…]",
		Short:   "Check that Haven can take over on this node",
		Example: "  haven convert preflight keepalived",
		Long:    preflightHelp,
		Args:    cli.RangeArgs(1, math.MaxInt, "specify the old cluster manager: keepalived, heartbeat or pacemaker"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains([]string{changeover.Keepalived, changeover.Heartbeat, changeover.Pacemaker}, args[0]) {
				return cli.Usagef("unknown cluster manager %q: expected keepalived, heartbeat or pacemaker", args[0])
			}
			own, err := preflight(cmd.Context(), env, args[0], args[1:])
			if err != nil {
				return err
			}
			return showPreflight(env, []control.Diagnosis{own})
		},
	}
}

// preflight diagnoses this node. files are the arguments that changeover.CheckFile reads, and paths of scripts.
func preflight(ctx context.Context, env *cli.Env, manager string, files []string) (control.Diagnosis, error) {
	m, err := configuredMachine(env)
	if err != nil {
		return control.Diagnosis{}, err
	}
	m.Replaces = manager
	for _, arg := range files {
		if strings.Contains(arg, "=") {
			m.Problems = append(m.Problems, changeover.CheckFile(arg, m.Node)...)
		} else {
			m.Scripts = append(m.Scripts, arg)
		}
	}
	m.Problems = append(m.Problems, checkOwnAddresses(m)...)
	if _, err := os.Stat("/run/systemd/system"); err == nil && m.Node != "" { // avoids a duplicate finding
		if err := env.Host.CheckDaemonStart(ctx); err != nil {
			m.AddProblem(err)
		}
	}
	return diagnoseMachine(ctx, env, m, false)
}

// checkOwnAddresses finds an address in [nodes] that this node does not have, such as a placeholder. The nodes
// would not reach each other, and each would take over. A witness may be behind NAT.
func checkOwnAddresses(m *doctor.Machine) (problems problem.List) {
	view, err := network.Current()
	if err != nil || m.Cluster == nil || m.Cluster.IsWitness(m.Node) {
		return nil
	}
	node, _ := m.Cluster.Node(m.Node)
	for _, text := range node.Addresses {
		if a, err := netip.ParseAddr(text); err == nil && len(view.Find(a.WithZone(""))) == 0 {
			problems = append(problems, problem.Problem{Headline: fmt.Sprintf("[nodes] has %s for %s, but this node does not have that address", a, m.Node),
				Fix: "put the node's own address into haven.toml on all nodes", Code: config.Unusable, Level: problem.Warn})
		}
	}
	return problems
}

// configuredMachine is localMachine for a machine that must have a configuration.
func configuredMachine(env *cli.Env) (*doctor.Machine, error) {
	if _, err := os.Stat(env.Instance.Config()); err != nil {
		return nil, cli.FileError(err)
	}
	return localMachine(env)
}

// CompareCommand returns the command "haven convert compare".
func CompareCommand(env *cli.Env) *cobra.Command {
	var factsOnly bool
	var echoingNode string
	cmd := &cobra.Command{
		Use:     "compare",
		Short:   "Compare the nodes over ssh, and try their links",
		Example: "  haven convert compare",
		Long:    compareHelp,
		RunE: func(cmd *cobra.Command, _ []string) error {
			m, err := configuredMachine(env)
			if err != nil {
				return err
			}
			if m.Node == "" {
				return cli.Errorf(api.CodeBadConfig, "%s has errors, or does not list this node: run haven configure verify", env.Instance.Config())
			}
			links, findings := m.OpenLinks(cmd.Context())
			defer links.Close()
			if echoingNode != "" {
				findings = append(findings, links.Probe(echoingNode)...)
			}
			own := collectFacts(cmd.Context(), env, m)
			own.Findings = findings
			if factsOnly {
				env.PrintJSON(own)
				return nil
			}
			remote := []string{"haven", "convert", "compare", "--facts"}
			if links.Echo() {
				remote = append(remote, "--probe", m.Node)
			}
			all, err := compareNodes(cmd.Context(), env, m, own, phrase.Shell(remote...))
			if err != nil {
				return err
			}
			return showPreflight(env, all)
		},
	}
	cmd.Flags().BoolVar(&factsOnly, "facts", false, "print what this node contributes")
	cmd.Flags().Lookup("facts").Hidden = true
	cmd.Flags().StringVar(&echoingNode, "probe", "", "try the links to this node, which runs the comparison")
	cmd.Flags().Lookup("probe").Hidden = true
	return cmd
}

func collectFacts(ctx context.Context, env *cli.Env, m *doctor.Machine) control.Diagnosis {
	limited, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	facts := doctor.FactsWithFiles(limited, m, env.Instance.Config(), env.Instance.Key())
	m.ProbeResources(ctx, facts) // each probe has its own timeout
	return control.Diagnosis{Node: m.Node, Version: version.Number(), Facts: facts, Timestamp: time.Now().UnixMilli()}
}

// sshTimeout leaves the operator time to type a password.
const sshTimeout = 2 * time.Minute

// compareNodes fetches the facts of the other nodes with the command remote, and compares all. A witness has other
// files, and runs no scripts.
func compareNodes(ctx context.Context, env *cli.Env, m *doctor.Machine, own control.Diagnosis, remote string) ([]control.Diagnosis, error) {
	all := []control.Diagnosis{own}
	for _, n := range m.Cluster.Nodes {
		if n.Name == own.Node || n.Witness {
			continue
		}
		other, err := fetchFacts(ctx, env, n.Name, remote)
		if err != nil {
			return nil, cli.Errorf(api.CodeError, "failed to run haven on %s over ssh: %v", n.Name, err)
		}
		all = append(all, other)
	}
	doctor.Compare(all)
	all[0].Findings = append(all[0].Findings, m.CheckAdoption(all)...)
	return all, nil
}

func fetchFacts(ctx context.Context, env *cli.Env, node, remote string) (control.Diagnosis, error) {
	ctx, cancel := context.WithTimeout(ctx, sshTimeout)
	defer cancel()
	ssh := exec.CommandContext(ctx, "ssh", "root@"+node, remote)
	ssh.Stderr = env.Err
	var d control.Diagnosis
	out, err := ssh.Output()
	if err == nil {
		err = json.Unmarshal(out, &d)
	}
	return d, err
}

// showPreflight prints the findings. Unlike for haven doctor, warnings leave the exit code at 0.
func showPreflight(env *cli.Env, all []control.Diagnosis) error {
	failed := worstLevel(all) == problem.Crit
	if env.JSON {
		env.PrintJSON(all)
	} else {
		_, nodes := printFindings(env, all)
		verdict := "passed"
		if failed {
			verdict = "FAILED: fix each CRIT, then repeat the preflight; the old cluster manager is untouched"
		}
		env.Printf("preflight of %s %s\n", cmp.Or(phrase.And(nodes), "this machine"), verdict)
	}
	if failed {
		return cli.ExitCode(int(problem.Crit))
	}
	return nil
}
