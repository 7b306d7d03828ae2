package mysql

import (
	"context"
	"errors"
	"strconv"

	"haven/agents/database"
)

// Applier implements database.Server. MySQL is not supported: its applier hands the work of an ALTER TABLE to other
// threads.
func (s *server) Applier(ctx context.Context) (applier database.Applier, err error) {
	err = s.withSession(ctx, func(c *session, st status) error {
		if !c.maria {
			return errors.ErrUnsupported
		}
		h, err := c.transactions(ctx, st)
		if err != nil {
			return err
		}
		applier.Position = h.applied()
		threads, err := c.column(ctx, "select tid from information_schema.processlist where user = 'system user' and command != 'Daemon'")
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread)
			applier.Threads = append(applier.Threads, id)
		}
		return err
	})
	return applier, err
}
