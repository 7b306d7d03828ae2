package setup

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"haven/cmd/haven/cli"
	"haven/control"
)

// InviteCommand returns the command "haven invite".
func InviteCommand(env *cli.Env) *cobra.Command {
	var witness bool
	cmd := &cobra.Command{
		Use:   "invite",
		Short: "Create a token that lets one machine join",
		Long: `Creates a token that lets one machine join, once and within an hour. Until then, protect it
like the cluster's key. A new token invalidates the previous one.`,
		Example:           "  haven invite",
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              func(cmd *cobra.Command, _ []string) error { return invite(cmd.Context(), env, nil, witness) },
	}
	cmd.Flags().BoolVar(&witness, "witness", false,
		"the machine can only become a witness, and so never gets the nodes' key")
	return cmd
}

// witnessLimits is what an operator should know before choosing a place for a witness.
const witnessLimits = `This token can only make a witness. That gets no password and no command, and can give no order. Whoever steals it can
still keep the cluster from deciding, or drop a decision that only it and a lost node had. While the nodes cannot
reach each other, it can give both a majority: only fencing covers that.
`

// invite prints a new token. made is the result of init, or nil.
func invite(ctx context.Context, env *cli.Env, initResult *JoinResult, witness bool) error {
	client := env.Dial()
	defer client.Close()
	i, err := client.Invite(ctx, witness)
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
	args, limits := i.Address, ""
	if witness {
		args = "--witness " + args
		limits = witnessLimits
	}
	env.Printf("on the next machine, before %s: haven join %s\ntoken: %s\n%s",
		time.UnixMilli(i.Until).In(env.Zone).Format("15:04"), args, i.Token, limits)
	return nil
}
