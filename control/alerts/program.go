package alerts

import (
	"context"
	"fmt"

	"haven/internal/process"
)

// execSender runs the program of an alert once for each event.
func execSender(r process.Runner, s sender, argv []string) deliverFunc {
	return func(ctx context.Context, events []Event, _ map[string]bool) error {
		for _, e := range events {
			out, err := r.Run(ctx, process.Command{Path: argv[0], Args: argv[1:], Env: e.environment(s), Stdin: e.jsonLine(s)})
			switch {
			case ctx.Err() == context.DeadlineExceeded:
				return fmt.Errorf("%s timed out and was killed; make it faster, or raise the alert's timeout", argv[0])
			case err != nil:
				return fmt.Errorf("failed to run %s: %w", argv[0], err)
			case out.Exit != 0:
				return fmt.Errorf("%s failed with exit code %d%s", argv[0], out.Exit, outputSuffix(out))
			}
		}
		return nil
	}
}

func outputSuffix(out process.Output) string {
	if tail := string(out.Tail()); tail != "" {
		return ": " + tail
	}
	return " and no output"
}
