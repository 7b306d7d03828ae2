package databasetest

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"haven/agents/database"
)

// Pair returns a primary with the row 1, and its replica.
func (f Fixture) Pair(t *testing.T) (primary, replica *Node) {
	nodes := f.Nodes(t, 2)
	primary, replica = nodes[0], nodes[1]
	primary.EnsureRunning(false)
	primary.MakePrimary()
	primary.Write(1)
	replica.Clone(primary)
	return primary, replica
}

// ExpectAccessFollowsAddresses checks that a replica of a Pair loses its connection with its address, and cannot log in
// again until it has the address back. It adds the row 2.
func ExpectAccessFollowsAddresses(primary, replica *Node) {
	primary.t.Helper()
	sources := primary.Trust.Known(replica.Peer.Node).Sources
	admit := func(change func(*database.Introduction)) {
		primary.Trust.Update(primary.Peer.Node, change)
		primary.Trust.Update(replica.Peer.Node, change)
		primary.SetWaitFor()
	}
	admit(func(i *database.Introduction) { i.Sources = nil }) // the connections of a test come only from there
	replica.Until("the end of the replication", func(ctx context.Context) error {
		if replica.Follow(ctx, primary.Peer) == nil {
			return errors.New("the server still follows")
		}
		return nil
	})
	primary.Write(2)
	replica.Do("PlanCopy", func(ctx context.Context) error {
		if plan, err := replica.PlanCopy(ctx, primary.Peer); err == nil {
			return fmt.Errorf("a copy would work: %+v", plan)
		}
		return nil
	})
	replica.ExpectRows(1)

	admit(func(i *database.Introduction) { i.Sources = sources })
	replica.must(replica.Join(primary))
	replica.ExpectRows(1, 2)
}
