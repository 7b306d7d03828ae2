package setup

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/internal/phrase"
)

// InviteCommand returns the command "haven invite".
func InviteCommand(env *cli.Env) *cobra.Command {
	var witness bool
	cmd := &cobra.Command{
		Use:     "invite",
		Short:   "Create a token that lets one machine join",
		Long:    inviteHelp,
		Example: "  haven invite",
		RunE:    func(cmd *cobra.Command, _ []string) error { return invite(cmd.Context(), env, nil, witness) },
	}
	cmd.Flags().BoolVar(&witness, "witness", false,
		"let the machine join only as a witness, which never receives the nodes' key")
	return cmd
}

// witnessLimits is what an operator should know before choosing a place for a witness.
const witnessLimits = `This token can only add a witness, which receives no passwords or commands and cannot issue commands.
Anyone who steals the token can still block the cluster's decisions, or drop a decision known only to the
witness and a failed node. During a network partition, they can give quorum to both nodes: only fencing
protects against that.
`

// invite prints a new token. made is the result of init, or nil.
func invite(ctx context.Context, env *cli.Env, initResult *JoinResult, witness bool) error {
	i, err := env.Dial().Invite(ctx, witness)
	if err != nil {
		return err
	}
	if env.JSON {
		env.PrintJSON(struct {
			*JoinResult
			control.Invitation
		}{initResult, i})
		return nil
	}
	args, limits := phrase.Shell(i.Address), ""
	if witness {
		args = phrase.Shell("--witness", i.Address)
		limits = witnessLimits
	}
	env.Printf("on the next machine, before %s: haven join %s\ntoken: %s\n%s",
		time.UnixMilli(i.Until).In(env.Zone).Format("15:04"), args, i.Token, limits)
	return nil
}
