package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"haven/cluster"
)

// forcing is the option of every command that asks before it does something
// that cannot be taken back.
type forcing struct{ force bool }

func (f *forcing) flags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVarP(&f.force, "force", "F", false, "do not ask: it is meant")
	return cmd
}

// confirm says what will happen and has the operator type a word. Where nobody
// can be asked it is an error that says how to do it all the same.
func (c *cli) confirm(ctx context.Context, f *forcing, word, text string) error {
	switch {
	case f.force:
		return nil
	case !c.asks:
		return fail(cluster.CodeUnsafe, "%s\nnothing has been done: standard input is no terminal to ask on; if it is meant, say --force", text)
	}
	fmt.Fprintf(c.err, "%s\nType %s to go on: ", text, word)
	typed := make(chan string, 1)
	go func() { // a read from a terminal cannot be called off
		line, _ := bufio.NewReader(c.in).ReadString('\n')
		typed <- strings.TrimSpace(line)
	}()
	select {
	case line := <-typed:
		if line != word {
			return fail(cluster.CodeError, "%q is not %q: nothing has been done", line, word)
		}
		return nil
	case <-ctx.Done():
		fmt.Fprintln(c.err)
		return fail(cluster.CodeError, "interrupted: nothing has been done")
	}
}
