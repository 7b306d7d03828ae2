package postgresql

import (
	"context"
	"errors"

	"haven/agents/database"
)

var _ database.Housekeeper = (*server)(nil)

// Housekeep implements database.Housekeeper.
func (s *server) Housekeep(ctx context.Context, primary database.Peer) error {
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	err = s.admitPeers(ctx, c)
	if primary.Node == s.Node {
		return errors.Join(err, c.tendPrimarySlots(ctx))
	}
	return errors.Join(err, s.tendReplicaSlots(ctx, c, primary))
}

// TrackArchive implements database.Housekeeper. A late call is harmless: what it records as archived stays archived.
func (s *server) TrackArchive(ctx context.Context, primary database.Peer) error {
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	if primary.Node == s.Node {
		return s.trackOwnArchiver(ctx, c)
	}
	return s.trackPrimaryArchiver(ctx, c, primary)
}
