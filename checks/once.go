package checks

import "context"

// ProbeOnce probes a target now, within the timeout of its check. Unlike an Engine it tolerates no failure.
func ProbeOnce(ctx context.Context, t Target, o Options) Result {
	once := &target{Target: t}
	ctx, cancel := context.WithTimeout(ctx, once.timeout())
	defer cancel()
	return New(o).runProbe(ctx, once, fullProbe)
}
