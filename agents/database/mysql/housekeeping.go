package mysql

import (
	"context"
	"errors"

	"haven/agents/database"
)

var _ database.Housekeeper = (*server)(nil)

// Housekeep implements database.Housekeeper. It follows changes of the nodes' addresses. WaitFor maintains the accounts
// of a primary.
func (s *server) Housekeep(ctx context.Context, primary database.Peer) error {
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	err = s.renewCertificate(ctx, c)
	if primary.Node == s.Node {
		return err
	}
	return errors.Join(err, s.ensureAccounts(ctx, c, nil))
}

// TrackArchive implements database.Housekeeper. These servers have no archive.
func (*server) TrackArchive(context.Context, database.Peer) error { return nil }
