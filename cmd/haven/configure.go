package main

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/config"
	"haven/config/failover"
	"haven/config/haventoml"
	"haven/internal/phrase"
)

// defaultConfig is the file the daemon reads.
const defaultConfig = "/etc/haven/haven.toml"

func configureCommand(env *Env) *cobra.Command {
	return env.ParentCommand(&cobra.Command{
		Use:   "configure",
		Short: "Check, show, compare and apply the cluster's configuration",
	}, verifyCommand(env), showConfigCommand(env), diffCommand(env), applyCommand(env), reloadCommand(env), restoreCommand(env))
}

// VerifyResult is what verify prints as JSON.
type VerifyResult struct {
	Files    []string        `json:"files"`
	Good     bool            `json:"good"`
	Mistakes config.Problems `json:"mistakes,omitempty"`
	Warnings config.Problems `json:"warnings,omitempty"`
	Digest   string          `json:"digest,omitempty"`
	// Takeover is how long the takeover of each group takes; durations in nanoseconds.
	Takeover []failover.Estimate `json:"takeover,omitempty"`
}

func verifyCommand(env *Env) *cobra.Command {
	s := source{CheckAgents: true}
	cmd := &cobra.Command{
		Use:     "verify [FILE]",
		Short:   "Check a configuration (" + defaultConfig + ") without a daemon",
		Example: "  haven configure verify\n  haven configure verify --node n2 new.toml",
		Long: `Checks everything that needs no running cluster, including the agents on this machine,
and prints the resulting failover times.

Exit codes: 0 valid (possibly with warnings), 66 file not found, 78 it has mistakes.`,
		Args: RangeArgs(0, 1, "which file?"),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := s.SelectFile(args, env.instance.Config()); err != nil {
				return err
			}
			loaded, warnings, err := s.load()
			v := VerifyResult{Files: []string{s.path()}, Warnings: warnings}
			if err != nil && !errors.As(err, &v.Mistakes) {
				return err
			}
			v.Good = err == nil
			if v.Good {
				v.Files = loaded.Source.Files
				v.Digest = loaded.Digest
				v.Takeover = failover.Estimates(&loaded.Cluster)
			}
			if env.JSON {
				env.PrintJSON(v)
			} else {
				printVerification(env, &s, v, loaded)
			}
			if !v.Good {
				return ExitCode(api.CodeBadConfig)
			}
			return nil
		},
	}
	return s.addFlags(cmd)
}

func printVerification(env *Env, s *source, v VerifyResult, loaded *haventoml.Loaded) {
	for _, p := range v.Mistakes {
		fmt.Fprintf(env.Err, "%s\n", p)
	}
	printWarnings(env, v.Warnings)
	if !v.Good {
		fmt.Fprintf(env.Err, "haven: %s has %s: it cannot be used\n", s.path(), phrase.Count(len(v.Mistakes), "mistake"))
		return
	}
	text := fmt.Sprintf("%s is valid: cluster %s, %s, %s", s.path(), loaded.Cluster.Name,
		phrase.Count(len(loaded.Cluster.Nodes), "node"), phrase.Count(len(loaded.Cluster.Groups), "group"))
	if len(v.Warnings) > 0 {
		text += ", " + phrase.Count(len(v.Warnings), "warning")
	}
	env.Printf("%s\n%s", text, failover.Report(&loaded.Cluster))
}

// printWarnings prints a configuration's warnings to standard error.
func printWarnings(env *Env, warnings config.Problems) {
	for _, p := range warnings {
		fmt.Fprintf(env.Err, "warning: %s\n", p)
	}
}

func showConfigCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use:     "show",
		Short:   "Print the configuration in force, as haven.toml",
		Example: "  haven configure show > new.toml",
		Args:    NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := env.Dial()
			defer client.Close()
			configuration, err := client.Configuration(cmd.Context())
			if err != nil {
				return err
			}
			if env.JSON {
				env.PrintJSON(configuration)
				return nil
			}
			if configuration.Text == "" { // it came from heartbeat's files
				configuration.Text = haventoml.Format(&configuration.InForce)
			}
			env.Printf("%s", configuration.Text)
			return nil
		},
	}
}

func reloadCommand(env *Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:     "reload",
		Short:   "Apply this node's configuration file to every node",
		Example: "  haven configure reload",
		Long: `Applies the daemon's own file, as haven configure apply does, but without preview and
questions. SIGHUP and systemctl reload havend do the same. A file with a mistake changes
nothing (exit code 78).

Unless --force, it refuses a file that would undo a newer change: an earlier configuration
(107), an edit of one (75), or any edit while another configuration is pending (75).`,
		Args: NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client := env.Dial()
			defer client.Close()
			r, err := client.Reload(cmd.Context(), force)
			if !env.JSON {
				printWarnings(env, r.Warnings)
			} else if err == nil && r.Code == api.CodeOK {
				env.PrintJSON(r)
				return nil
			}
			return printAnswer(env, r.OrderResult, err)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "even if that undoes a newer change")
	return cmd
}

func restoreCommand(env *Env) *cobra.Command {
	return &cobra.Command{
		Use:     "restore [NODE]",
		Short:   "Put the configuration in force back into a node's file",
		Example: "  haven configure restore\n  haven configure restore n2",
		Long: `Replaces the file of NODE, or of this node, by the configuration in force. The old content is
kept as FILE.old. Nothing changes in the cluster.`,
		Args: RangeArgs(0, 1, "which node?"), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			defer client.Close()
			result, err := client.Restore(cmd.Context(), strings.Join(args, ""))
			return printAnswer(env, result, err)
		},
	}
}

// printAnswer prints an answer of the daemon, or returns it as an error if it is a refusal.
func printAnswer(env *Env, r api.OrderResult, err error) error {
	switch {
	case err != nil:
		return err
	case r.Code != api.CodeOK:
		return Errorf(r.Code, "%s", r.Text)
	case env.JSON:
		env.PrintJSON(r)
	default:
		env.Printf("%s\n", r.Text)
	}
	return nil
}

// DiffResult is what diff prints as JSON.
type DiffResult struct {
	File    string             `json:"file"`
	Changes []haventoml.Change `json:"changes"`
}

func diffCommand(env *Env) *cobra.Command {
	var s source
	cmd := &cobra.Command{
		Use:     "diff [FILE]",
		Short:   "Compare a file with the configuration in force",
		Example: "  haven configure diff\n  haven configure diff new.toml",
		Long: `Compares a file with the configuration in force; without FILE it is the one this
node's daemon reads. Exit codes as for diff(1): 0 equal, 1 different; others are errors.`,
		Args: RangeArgs(0, 1, "which file?"),
		RunE: func(cmd *cobra.Command, args []string) error {
			client := env.Dial()
			defer client.Close()
			configuration, err := client.Configuration(cmd.Context())
			if err != nil {
				return err
			}
			d := DiffResult{File: configuration.Source}
			file := configuration.File
			if len(args) > 0 || s.heartbeat != "" {
				if err := s.SelectFile(args, env.instance.Config()); err != nil {
					return err
				}
				loaded, _, err := s.load()
				if mistakes, ok := errors.AsType[config.Problems](err); ok {
					return Errorf(api.CodeBadConfig, "%s cannot be compared, it has mistakes:\n%v", s.path(), mistakes)
				}
				if err != nil {
					return err
				}
				d.File = s.path()
				file = &loaded.Cluster
				if loaded.Digest == configuration.Digest {
					file = &configuration.InForce // includes the defaults filled in when it was applied
				}
			}
			if file == nil {
				return Errorf(api.CodeBadConfig, "%s cannot be compared: %s", d.File, configuration.FileError)
			}
			d.Changes = haventoml.Diff(&configuration.InForce, file)
			if env.JSON {
				if d.Changes == nil {
					d.Changes = []haventoml.Change{}
				}
				env.PrintJSON(d)
			} else {
				printChanges(env, d)
			}
			if len(d.Changes) > 0 {
				return ExitCode(api.CodeError)
			}
			return nil
		},
	}
	return s.addFlags(cmd)
}

func printChanges(env *Env, d DiffResult) {
	if len(d.Changes) == 0 {
		env.Printf("%s matches the configuration in force\n", d.File)
		return
	}
	env.Printf("%s would change:\n", d.File)
	printDiff(env, d.Changes)
}

func printDiff(env *Env, changes []haventoml.Change) {
	sign := map[haventoml.ChangeKind]string{haventoml.Added: "+", haventoml.Removed: "-", haventoml.Changed: "~", haventoml.Settings: "~"}
	for _, change := range changes {
		env.Printf("  %s %s\n", sign[change.Kind], change.What)
	}
}

// FileError adds the matching exit code to an error from reading a file.
func FileError(err error) error {
	code := api.CodeError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		code = api.CodeNoInput
	case errors.Is(err, fs.ErrPermission):
		code = api.CodeNoPermission
	}
	return Errorf(code, "%v", err)
}
