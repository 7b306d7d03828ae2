package cli

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster/api"
)

// ConfirmFlags holds the options that skip a confirmation. --yes does only that. --force, which crmsh and pcs use for
// the same purpose, may also override a command's safety checks.
type ConfirmFlags struct{ Yes, Force bool }

// Confirmed reports whether the operator need not be asked.
func (f *ConfirmFlags) Confirmed() bool { return f.Yes || f.Force }

// AddTo adds --yes and a hidden --force to cmd, and returns cmd.
func (f *ConfirmFlags) AddTo(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&f.Yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVarP(&f.Force, "force", "F", false, "override safety checks; implies --yes")
	cmd.Flags().Lookup("force").Hidden = true
	return cmd
}

// AsConfirmFlags returns the flags for a question that --yes answers.
func (f ForceFlags) AsConfirmFlags() *ConfirmFlags { return &ConfirmFlags{Yes: f.yes} }

// Confirm prints text and has the operator type word. Without a terminal it returns an error that
// suggests --yes.
func (env *Env) Confirm(ctx context.Context, f *ConfirmFlags, word, text string) error {
	switch {
	case f.Confirmed():
		return nil
	case !env.Interactive:
		return Errorf(api.CodeUnsafe,
			"%s\nnothing was changed: standard input is not a terminal; use --yes to skip the confirmation", text)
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
