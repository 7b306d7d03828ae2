package config

import (
	"cmp"
	"time"
)

// The default and the lower bound of Cluster.StorageTimeout.
const (
	DefaultStorageTimeout = 30 * time.Second
	MinStorageTimeout     = 10 * time.Second
)

// EffectiveStorageTimeout is StorageTimeout, or its default.
func (c *Cluster) EffectiveStorageTimeout() time.Duration {
	return cmp.Or(c.StorageTimeout, DefaultStorageTimeout)
}

// StorageStallTime is how long a disk may complete no request before the status warns of the disk, and its node no
// longer counts as a standby. The time is a third of the storage timeout, and at most 10 s.
func (c *Cluster) StorageStallTime() time.Duration {
	return min(c.EffectiveStorageTimeout(), DefaultStorageTimeout) / 3
}

// HasData reports whether a resource is shared or replicated storage, or a replicated database.
func (r *Resource) HasData() bool { return r.Exclusive || r.Replicated }
