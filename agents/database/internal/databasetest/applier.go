package databasetest

import (
	"context"
	"errors"
	"fmt"

	"haven/internal/process"
)

// expectApplier checks that a replica which names its applier names threads that exist.
func (n *Node) expectApplier() {
	n.Until("Applier", func(ctx context.Context) error {
		applier, err := n.Applier(ctx)
		if errors.Is(err, errors.ErrUnsupported) {
			return nil
		}
		if err != nil {
			return err
		}
		if applier.Position == 0 || len(applier.Threads) == 0 {
			return fmt.Errorf("the applier is %+v", applier)
		}
		for _, id := range applier.Threads {
			if _, err := process.Read(id); err != nil {
				return err
			}
		}
		return nil
	})
}
