package alerts

import (
	"context"
	"fmt"

	"haven/internal/process"
)

// program runs the program of an alert once for each event.
func program(r process.Runner, s sender, words []string) deliverFunc {
	return func(ctx context.Context, events []Event, _ map[string]bool) error {
		for _, e := range events {
			out, err := r.Run(ctx, process.Command{Path: words[0], Args: words[1:], Env: e.environment(s), Stdin: e.document(s)})
			switch {
			case ctx.Err() == context.DeadlineExceeded:
				return fmt.Errorf("%s was still running at its timeout and has been killed: make it faster, or give the alert a longer timeout", words[0])
			case err != nil:
				return fmt.Errorf("run %s: %w", words[0], err)
			case out.Exit != 0:
				return fmt.Errorf("%s ended with exit code %d%s", words[0], out.Exit, outputSuffix(out))
			}
		}
		return nil
	}
}

func outputSuffix(out process.Output) string {
	if tail := out.Tail(); tail != "" {
		return ": " + tail
	}
	return " and printed nothing"
}
