package cli

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
)

// ConfirmFlags is the --force option of commands that ask before an irreversible action.
type ConfirmFlags struct{ force bool }

// AddTo adds --force and its alias --yes to cmd, and returns cmd.
func (f *ConfirmFlags) AddTo(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&f.force, "force", "F", false, "do not ask for confirmation")
	cmd.Flags().BoolVarP(&f.force, "yes", "y", false, "the same as --force")
	cmd.Flags().Lookup("yes").Hidden = true
	return cmd
}

// Confirm prints text and has the operator type word. Without a terminal it returns an error that
// suggests --force.
func (env *Env) Confirm(ctx context.Context, f *ConfirmFlags, word, text string) error {
	return env.confirmUnless(ctx, f.force, "--force", word, text)
}

// confirmUnless asks for confirmation unless the command line has the named option, as given reports.
func (env *Env) confirmUnless(ctx context.Context, given bool, option, word, text string) error {
	switch {
	case given:
		return nil
	case !env.Interactive:
		return Errorf(api.CodeUnsafe,
			"%s\nnothing was changed: standard input is not a terminal; use %s to skip the confirmation", text, option)
	}
	line, err := env.Ask(ctx, fmt.Sprintf("%s\nType %s to continue: ", text, word))
	if err == nil && line != word {
		return Errorf(api.CodeError, "expected %q, got %q; nothing was changed", word, line)
	}
	return err
}

// Ask prints a prompt, and returns the line that the operator types, trimmed. It fails if ctx ends first.
func (env *Env) Ask(ctx context.Context, prompt string) (string, error) {
	fmt.Fprint(env.Err, prompt)
	typed := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled
		line, _ := bufio.NewReader(env.In).ReadString('\n')
		typed <- strings.TrimSpace(line)
	}()
	select {
	case line := <-typed:
		return line, nil
	case <-ctx.Done():
		fmt.Fprintln(env.Err)
		return "", Errorf(api.CodeError, "interrupted; nothing was changed")
	}
}
