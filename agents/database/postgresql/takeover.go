package postgresql

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"haven/agents/database"
)

// A standby that Haven takes over must not miss WAL that its primary removes meanwhile. So the standby keeps streaming
// with its old account until Haven's account works, and the primary gets its wal_keep_size before any restart.

// checkAccountReady returns an error if the server streams with an account other than Haven's, and Haven's cannot log
// in to the primary yet.
func (s *server) checkAccountReady(ctx context.Context, primary database.Peer, current role, st standbyStatus) error {
	if !st.streaming || strings.Contains(current.conninfo, passwordFile) {
		return nil
	}
	c, err := s.connectTo(ctx, primary, true)
	if err != nil {
		return err
	}
	c.close()
	return nil
}

// Reload implements database.Reloader.
func (s *server) Reload(context.Context) error {
	l, err := s.locate()
	if err != nil {
		return err
	}
	p, err := l.postmaster()
	if errors.Is(err, errStopped) {
		return nil
	}
	if err != nil {
		return err
	}
	return p.Signal(syscall.SIGHUP)
}
