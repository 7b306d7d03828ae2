package protocol

import (
	"haven/cluster/internal/state"
	"haven/cluster/replication"
)

// DatabaseReport describes a node's server of a group's database.
type DatabaseReport struct {
	// Report has as its Index the log entry that the server has carried out, or 0.
	replication.Report
	// PrimaryEnded means that the owner's primary has ended, or cannot start under this grant.
	PrimaryEnded bool `json:"x,omitempty"`
	// Former is the record in the lineage that the node has abandoned. It is set until the node has joined.
	Former *state.Database `json:"f,omitempty"`
}

// NeedsElection reports whether the database needs a new election before it can start again. r may be nil.
func (r *DatabaseReport) NeedsElection() bool { return r != nil && r.PrimaryEnded }

// FormerState returns Former. r may be nil.
func (r *DatabaseReport) FormerState() *state.Database {
	if r == nil {
		return nil
	}
	return r.Former
}
