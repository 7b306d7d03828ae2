package postgresql

import "context"

// PrepareDemotion implements database.Server. The shutdown ends with a checkpoint, which then has little to
// write. A restartpoint on the successor would gain nothing: a promotion does not wait for a checkpoint.
func (s *server) PrepareDemotion(ctx context.Context) error {
	c, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	if _, err := c.rows(ctx, "checkpoint"); err != nil {
		return err
	}
	return s.finishArchiving(ctx, c)
}
