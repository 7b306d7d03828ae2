package postgresql

import (
	"context"
	"errors"
	"time"

	"haven/agents/database"
)

// A login makes the server start a process, whose first queries have to load the catalogs. That takes ten times as long as
// the queries of a change of roles. So one session stays open, and whoever needs it borrows it.

const (
	// standbyLoginInterval is how long Observe may use one session of a standby. That is long enough for an election and a
	// promotion.
	standbyLoginInterval = 3 * time.Second
	// layoutLifetime is how long the steps of one change of roles share what has been read from the server's files.
	layoutLifetime = 500 * time.Millisecond
	// idleTimeout ends the session of a server that Haven has only probed, or no longer manages.
	idleTimeout = 5 * time.Second
)

// sessionForObserve logs in again, which shows that the postmaster still works, unless a standby has shown that just now.
// The old session stays in the cache meanwhile: if logins block, only that session can show that a primary still writes.
func (s *server) sessionForObserve(ctx context.Context) (*session, error) {
	old := s.cached.Swap(nil)
	if old != nil && !old.onPrimary && time.Since(old.openedAt) < standbyLoginInterval {
		return s.refresh(ctx, old)
	}
	if old != nil {
		s.cacheSession(old)
	}
	c, err := s.connect(ctx)
	if errors.Is(err, database.ErrStarting) {
		s.cacheSession(nil) // the server may be in a smart shutdown, which waits for every session to end
	}
	return c, err
}

// borrowSession takes the cached session out of the cache, or opens a new one. Its layout may be as old as the session.
func (s *server) borrowSession(ctx context.Context) (*session, error) {
	c := s.cached.Swap(nil)
	if c != nil && c.conn.Ping(ctx) == nil {
		return c, nil
	}
	return s.replace(ctx, c)
}

// borrowForChange is borrowSession with the present settings.
func (s *server) borrowForChange(ctx context.Context) (*session, error) {
	return s.refresh(ctx, s.cached.Swap(nil))
}

// refresh reads the settings of a session again, or replaces the session, which may be nil. Like a login, it fails once a
// shutdown has begun, and so does not hold up a smart shutdown.
func (s *server) refresh(ctx context.Context, c *session) (*session, error) {
	if c == nil {
		return s.connect(ctx)
	}
	l := c.layout
	if time.Since(l.locatedAt) > layoutLifetime || l.roleChanges != s.roleChanges.Load() {
		l, _ = s.locate() // connect reports the error
	}
	if l == nil || l.data != c.data || !l.isReady() || c.conn.Ping(ctx) != nil {
		return s.replace(ctx, c)
	}
	c.layout = l
	return c, nil
}

// replace closes a session, which may be nil, and opens another one.
func (s *server) replace(ctx context.Context, old *session) (*session, error) {
	if old != nil {
		old.close()
	}
	return s.connect(ctx)
}

// returnSession caches a session, or closes it. A standby that has a session open can hang for good when all its processes
// get SIGTERM, which is how systemd stops a unit that is still starting: the postmaster waits for the session, and meanwhile
// starts a background writer that it never stops.
func (s *server) returnSession(ctx context.Context, c *session) {
	if c.onPrimary || s.hasStarted(ctx) {
		s.cacheSession(c)
		return
	}
	c.close()
}

// hasStarted reports whether the server's unit is known to have finished its start.
func (s *server) hasStarted(ctx context.Context) bool {
	p, err := s.Service.Processes(ctx)
	return err == nil && p.Main != 0 && !p.Starting
}

// cacheSession replaces the cached session with c, which may be nil, and closes the previous one.
func (s *server) cacheSession(c *session) {
	if c != nil {
		s.closeWhenIdle(c)
	}
	if old := s.cached.Swap(c); old != nil {
		old.close()
	}
}

// closeWhenIdle closes a session if it is in the cache after idleTimeout. Each call begins that time again.
func (s *server) closeWhenIdle(c *session) {
	if c.idle != nil {
		c.idle.Reset(idleTimeout)
		return
	}
	c.idle = time.AfterFunc(idleTimeout, func() {
		if s.cached.CompareAndSwap(c, nil) {
			c.close()
		}
	})
}

// Close closes the cached session.
func (s *server) Close() error {
	s.cacheSession(nil)
	return nil
}
