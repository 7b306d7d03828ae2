package ipvs

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"haven/config"
)

// Kernel is the kernel's IPVS table: [System] is the real one, package ipvstest
// has one in memory. It can be used from many goroutines at once; a call ends at
// its context's deadline at the latest.
type Kernel interface {
	// List reads all services with their servers, in normal form.
	List(context.Context) ([]Service, error)

	// AddService adds a service without its servers. It returns ErrExists for a duplicate.
	AddService(context.Context, Service) error
	// UpdateService changes scheduler, flags and persistence in place: its servers and
	// their connections stay. It returns ErrMissing if there is no such service.
	UpdateService(context.Context, Service) error
	// DeleteService deletes a service with all its servers.
	DeleteService(context.Context, config.Virtual) error

	AddServer(context.Context, config.Virtual, Server) error
	// UpdateServer changes weight, thresholds and forwarding in place.
	UpdateServer(context.Context, config.Virtual, Server) error
	DeleteServer(context.Context, config.Virtual, netip.AddrPort) error

	// Daemons returns the running synchronisation daemons.
	Daemons(context.Context) (Sync, error)
	StartDaemon(context.Context, Role, Daemon) error
	StopDaemon(context.Context, Role) error

	// SetTimeouts sets the timeouts that are not zero, for all services.
	SetTimeouts(context.Context, config.IdleTimeouts) error
}

var (
	// ErrExists is wrapped in the error for adding something that already exists.
	ErrExists = errors.New("already exists")
	// ErrMissing is wrapped in the error for changing or deleting something that
	// does not exist.
	ErrMissing = errors.New("does not exist")
)

// Role is what a synchronisation daemon does.
type Role string

const (
	// Master sends this node's connections.
	Master Role = "master"
	// Backup receives the connections of other nodes.
	Backup Role = "backup"
)

// Daemon is one synchronisation daemon of the kernel.
type Daemon struct {
	Interface string // of the multicast
	ID        int    // 0 to 255; a backup with 0 accepts every id
}

// String returns text such as "interface eth0, id 1".
func (d Daemon) String() string { return fmt.Sprintf("interface %s, id %d", d.Interface, d.ID) }

// Sync holds the daemon in each role, or nil. The kernel has one of each for
// a network namespace.
type Sync struct {
	Master, Backup *Daemon
}

// Of returns the daemon in that role, or nil.
func (s Sync) Of(r Role) *Daemon {
	if r == Master {
		return s.Master
	}
	return s.Backup
}

// String returns text such as "master interface eth0, id 1; no backup".
func (s Sync) String() string {
	text := func(r Role) string {
		if d := s.Of(r); d != nil {
			return string(r) + " " + d.String()
		}
		return "no " + string(r)
	}
	return text(Master) + "; " + text(Backup)
}
