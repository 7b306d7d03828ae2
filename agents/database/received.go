package database

import (
	"context"
	"errors"
	"fmt"

	"haven/cluster/replication"
	"haven/internal/blocking"
	"haven/internal/nodefile"
)

// A position is only a count. A former primary can have a higher position than any replica, from writes that its
// successor never got, and yet lack all that the successor has written. So each node records whose history its server
// has.

func (d *database) originFile() nodefile.File { return d.durableFile("origin") }

// primaryTerm names one period in which a node was the primary. A node that is promoted again may lack writes of its earlier term.
func primaryTerm(node string, promotedAt replication.Position) string {
	return fmt.Sprintf("%s %d", node, promotedAt.Offset)
}

// readOrigin returns the primaryTerm whose history the server was last known to have, or "" if none has been recorded.
func (d *database) readOrigin() (string, error) {
	term, err := d.origin.Read()
	if errors.Is(err, nodefile.ErrAbsent) {
		return "", nil
	}
	return string(term), err
}

// recordOrigin notes that the server has the history of a primaryTerm, which may be its own.
func (d *database) recordOrigin(ctx context.Context, term string) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	// After an error, the next step or inspection tries again.
	_, _ = blocking.Call(ctx, func(context.Context) (any, error) {
		if recorded, _ := d.readOrigin(); recorded != term { // a damaged record is replaced
			d.origin.Write(term)
		}
		return nil, nil
	})
}

// watchReceived turns the server's newest position into Report.Received. A position that grows is left out, because it
// would be outdated at once, and would change every report.
func (in *inspector) watchReceived(p replication.Position, task assignment) replication.Position {
	previous := in.position
	in.position = p
	if !p.Known || p != previous {
		return replication.Position{}
	}
	if !task.PromotedAt.Known {
		return p
	}
	origin, err := in.readOrigin()
	if err != nil {
		return replication.Position{} // the position may count another history, so a forced move must not go by it
	}
	if origin != "" && origin != primaryTerm(task.Primary.Node, task.PromotedAt) {
		p.Offset = min(p.Offset, task.PromotedAt.Offset)
	}
	return p
}
