package configure

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/failover"
	"haven/config/haventoml"
	"haven/internal/phrase"
	"haven/problem"
)

// VerifyResult is what verify prints as JSON.
type VerifyResult struct {
	Files    []string     `json:"files"`
	Valid    bool         `json:"valid"`
	Errors   problem.List `json:"errors,omitempty"`
	Warnings problem.List `json:"warnings,omitempty"`
	Digest   string       `json:"digest,omitempty"`
}

func verifyCommand(env *cli.Env) *cobra.Command {
	s := Source{CheckAgents: true}
	cmd := &cobra.Command{
		Use:     "verify [FILE]",
		Short:   "Check a configuration file without a running cluster",
		Example: "  haven configure verify\n  haven configure verify --node n2 new.toml",
		Long:    verifyHelp,
		Args:    cli.RangeArgs(0, 1, "which file?"),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := s.SelectFile(args, env.Instance.Config()); err != nil {
				return err
			}
			loaded, warnings, err := s.Load()
			if err == nil && s.Heartbeat != "" { // not in Load: the doctor would repeat these warnings forever
				warnings = append(warnings, standard.Differences(loaded.Cluster.Groups, "heartbeat")...)
			}
			v := VerifyResult{Files: []string{s.path()}, Warnings: warnings}
			if err != nil && !errors.As(err, &v.Errors) {
				return err
			}
			v.Valid = err == nil
			if v.Valid {
				v.Files = loaded.Source.Files
				v.Digest = loaded.Digest
			}
			if env.JSON {
				env.PrintJSON(v)
			} else {
				printVerification(env, &s, v, loaded)
			}
			if !v.Valid {
				return cli.ExitCode(api.CodeBadConfig)
			}
			return nil
		},
	}
	return s.addFlags(cmd)
}

func printVerification(env *cli.Env, s *Source, v VerifyResult, loaded *haventoml.Loaded) {
	for _, p := range v.Errors {
		fmt.Fprintf(env.Err, "%s\n", p)
	}
	printWarnings(env, v.Warnings)
	if !v.Valid {
		fmt.Fprintf(env.Err, "haven: %s has %s\n", s.path(), phrase.Count(len(v.Errors), "error"))
		return
	}
	text := fmt.Sprintf("%s is valid: cluster %s, %s, %s", s.path(), loaded.Cluster.Name,
		phrase.Count(len(loaded.Cluster.Nodes), "node"), phrase.Count(len(loaded.Cluster.Groups), "group"))
	if len(v.Warnings) > 0 {
		text += ", " + phrase.Count(len(v.Warnings), "warning")
	}
	env.Printf("%s\n%s", text, failover.Report(&loaded.Cluster))
}
