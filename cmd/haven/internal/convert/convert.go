// Package convert implements haven convert. The converters themselves are in the top folder convert.
package convert

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/doctor"
	"haven/config"
	"haven/config/haventoml"
	heartbeatconfig "haven/config/heartbeat"
	ldirectordconfig "haven/config/ldirectord"
	"haven/convert/changeover"
	"haven/convert/heartbeat"
	"haven/convert/keepalived"
	"haven/convert/ldirectord"
	"haven/convert/pacemaker"
	"haven/internal/phrase"
	"haven/problem"
	"haven/resources"
)

// Command returns the command "haven convert".
func Command(env *cli.Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "convert",
		Short: "Migrate from keepalived, Heartbeat, ldirectord or Pacemaker",
		Long:  convertHelp,
	},
		addSplitBrainFlag(addSiteFlags(convertHeartbeatCommand(env))),
		addSiteFlags(convertKeepalivedCommand(env)),
		addSplitBrainFlag(addSiteFlags(convertPacemakerCommand(env))),
		convertLdirectordCommand(env),
		cli.Unlisted(doctor.PreflightCommand(env)),
		cli.Unlisted(doctor.CompareCommand(env)))
}

// Conversion is what convert prints as JSON.
type Conversion struct {
	File        string          `json:"file"`
	Text        string          `json:"text,omitempty"` // a haven.toml, or tables of one
	Words       []string        `json:"words,omitempty"`
	Errors      problem.List    `json:"errors,omitempty"`
	Warnings    problem.List    `json:"warnings,omitempty"`
	Unsupported []string        `json:"unsupported,omitempty"` // settings that haven.toml cannot express
	Plan        changeover.Plan `json:"plan,omitzero"`
}

func convertHeartbeatCommand(env *cli.Env) *cobra.Command {
	var options heartbeatconfig.Options
	cmd := &cobra.Command{
		Use:     "heartbeat [NODE=DIR...]",
		Short:   "Convert ha.cf and haresources (" + cli.HeartbeatDirectory + ") to a haven.toml",
		Example: "  haven convert heartbeat > haven.toml 2> plan.txt\n  haven convert heartbeat n1=/etc/ha.d n2=ha.d-n2 > haven.toml 2> plan.txt",
		Long:    heartbeatHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			sources, err := heartbeatSources(args)
			if err != nil {
				return err
			}
			made, err := heartbeat.Convert(sources, options)
			return finishConversion(env, cmd, cmp.Or(strings.Join(args, ", "), sources[0].Dir), made, err)
		},
	}
	cmd.Flags().StringVar(&options.Node, "node", "", "read the configuration as the node with this `name` would (default: the host name)")
	return cmd
}

// heartbeatSources parses the arguments of convert heartbeat. One of several directories that has no NODE= is named after its node.
func heartbeatSources(args []string) ([]heartbeatconfig.Source, error) {
	if len(args) == 0 {
		return []heartbeatconfig.Source{{Dir: cli.HeartbeatDirectory}}, nil
	}
	var sources []heartbeatconfig.Source
	for _, arg := range args {
		node, dir, named := strings.Cut(arg, "=")
		if !named && len(args) == 1 {
			return []heartbeatconfig.Source{{Dir: arg}}, nil
		}
		if !named {
			node = filepath.Base(arg)
			dir = arg
		}
		if node == "" || slices.ContainsFunc(sources, func(s heartbeatconfig.Source) bool { return strings.EqualFold(s.Node, node) }) {
			return nil, cli.Usagef("%s: expected NODE=DIR, once for each node", arg)
		}
		sources = append(sources, heartbeatconfig.Source{Node: node, Dir: dir})
	}
	return sources, nil
}

func convertKeepalivedCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "keepalived [NODE=]FILE...",
		Short:   "Convert each node's keepalived.conf to a haven.toml",
		Example: "  haven convert keepalived n1.conf n2.conf > haven.toml 2> plan.txt",
		Long:    keepalivedHelp,
		Args:    cli.RangeArgs(1, math.MaxInt, "specify the keepalived.conf of each node"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var sources []keepalived.Source
			var paths []string
			for _, arg := range args {
				node, path, named := strings.Cut(arg, "=")
				if !named {
					node = strings.TrimSuffix(filepath.Base(arg), ".conf")
					path = arg
				}
				if host, err := os.Hostname(); err == nil && !named && node == "keepalived" {
					node, _, _ = strings.Cut(host, ".")
				}
				sources = append(sources, keepalived.Source{Node: node, Path: path})
				paths = append(paths, path)
			}

			made, err := keepalived.Load(sources)
			return finishConversion(env, cmd, strings.Join(paths, ", "), made, err)
		},
	}
}

func convertPacemakerCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "pacemaker CIB [COROSYNC.CONF]",
		Short:   "Convert a Pacemaker configuration (CIB) to a haven.toml",
		Example: "  cibadmin --query | haven convert pacemaker - /etc/corosync/corosync.conf > haven.toml 2> plan.txt",
		Long:    pacemakerHelp,
		Args:    cli.RangeArgs(1, 2, "specify the CIB file, or - for standard input"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var files [2]*pacemaker.File
			for i, path := range args {
				f, err := readPacemakerFile(env, path)
				if err != nil {
					return cli.FileError(err)
				}
				files[i] = &f
			}

			registry := standard.New(standard.Options{Programs: resources.Programs{Purpose: "meta-data"}})
			made, err := pacemaker.Convert(*files[0], files[1], registry)
			return finishConversion(env, cmd, strings.Join(args, ", "), made, err)
		},
	}
}

// readPacemakerFile reads a file, which may be a pipe. With its status, a CIB can be much larger than a haven.toml.
func readPacemakerFile(env *cli.Env, path string) (pacemaker.File, error) {
	const limit = 64 << 20
	name, in := "standard input", env.In
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return pacemaker.File{}, err
		}
		defer f.Close()
		name, in = path, f
	}
	text, err := io.ReadAll(io.LimitReader(in, limit+1))
	if len(text) > limit {
		err = fmt.Errorf("%s is larger than %d bytes", name, limit)
	}
	return pacemaker.File{Name: name, Text: text}, err
}

func convertLdirectordCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "ldirectord FILE",
		Short:   "Convert an ldirectord.cf to [ipvs.NAME] tables",
		Example: "  haven convert ldirectord /etc/ha.d/ldirectord.cf",
		Long:    ldirectordHelp,
		Args:    cli.RangeArgs(1, 1, "specify one ldirectord.cf"),
		RunE: func(_ *cobra.Command, args []string) error {
			f, err := ldirectordconfig.Load(args[0], nil)
			if err != nil {
				return showInputError(env, args[0], err)
			}
			made := ldirectord.Convert(f)
			made.Warnings = append(made.Warnings, standard.Differences(made.Cluster.Groups, "ldirectord")...)
			verifyConversion(made, new(outputReader))

			tables := config.Cluster{Directors: made.Cluster.Directors, Alerts: made.Cluster.Alerts}
			v := Conversion{File: args[0], Text: haventoml.FormatFragment(&tables)}
			for _, g := range made.Cluster.Groups {
				v.Words = strings.Fields(g.Text)[1:]
			}
			return showResult(env, made, v)
		},
	}
}

func showConversion(env *cli.Env, v Conversion) error {
	v.Errors = v.Errors.Classify(config.Invalid, problem.Crit)
	v.Warnings = v.Warnings.Classify(config.Doubtful, problem.Warn)
	if env.JSON {
		env.PrintJSON(v)
	} else {
		printConversion(env, v)
	}
	if len(v.Errors) > 0 {
		return cli.ExitCode(api.CodeBadConfig)
	}
	return nil
}

func printConversion(env *cli.Env, v Conversion) {
	for _, p := range v.Warnings {
		fmt.Fprintf(env.Err, "warning: %s\n", p)
	}
	for _, text := range v.Unsupported {
		fmt.Fprintf(env.Err, "not converted: %s\n", text)
	}
	for _, p := range v.Errors {
		fmt.Fprintf(env.Err, "%s\n", p)
	}
	if n := len(v.Errors); n > 0 {
		fmt.Fprintf(env.Err, "haven: %s in %s: nothing was converted\n", phrase.Count(n, "error"), v.File)
		return
	}
	fmt.Fprint(env.Err, v.Plan)
	if len(v.Words) > 0 {
		env.Printf("# Add to the line of the group that has the virtual IPs: %s\n\n", strings.Join(v.Words, " "))
	}
	env.Printf("%s", v.Text)
}
