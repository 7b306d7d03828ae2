package database

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"haven/cluster/replication"
	"haven/internal/atomicfile"
	"haven/internal/blocking"
)

// A position is only a count. A former primary can have a higher position than any replica, from writes that its
// successor never got, and yet lack all that the successor has written. So each node records whose history its server
// has.

func (d *database) originFile() string { return filepath.Join(d.host.StateDir, d.name+".origin") }

// primaryTerm names one period in which a node was the primary. A node that is promoted again may lack writes of its earlier term.
func primaryTerm(node string, promotedAt replication.Position) string {
	return fmt.Sprintf("%s %d", node, promotedAt.Offset)
}

// origin returns the primaryTerm whose history the server was last known to have, or "".
func (d *database) origin() string {
	term, _ := os.ReadFile(d.originFile()) // without the file the origin is unknown
	return string(term)
}

// recordOrigin notes that the server has the history of a primaryTerm, which may be its own.
func (d *database) recordOrigin(ctx context.Context, term string) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	// After an error, the next step or inspection tries again.
	_, _ = blocking.Call(ctx, func(context.Context) (any, error) {
		if d.origin() == term {
			return nil, nil
		}
		return nil, atomicfile.Write(d.originFile(), []byte(term), 0o600)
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
	if origin := in.origin(); origin != "" && origin != primaryTerm(task.Primary.Node, task.PromotedAt) && task.PromotedAt.Known {
		p.Offset = min(p.Offset, task.PromotedAt.Offset)
	}
	return p
}
