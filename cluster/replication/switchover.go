package replication

// Switchover says how far a primary has prepared for a planned move to Task.Successor. The primary accepts writes
// meanwhile.
type Switchover struct {
	// Successor is the node to which a planned move of the primary is being prepared.
	Successor string `json:"successor"`
	// Step is "catch-up", "checkpoint", "statement" or "ready". It is empty if the primary has not begun the
	// preparation yet.
	Step SwitchoverStep `json:"step,omitempty"`
	// Overdue is true if the preparation has already taken 10 seconds, and may take much longer.
	Overdue bool `json:"overdue,omitempty"`
	// Stalled is true if the successor has applied nothing for 10 seconds, perhaps because of one long statement.
	Stalled bool `json:"stalled,omitempty"`
}

// SwitchoverStep is what a switchover is waiting for.
type SwitchoverStep string

// The steps of a switchover. A switchover may go back to an earlier step, even from SwitchoverReady.
const (
	SwitchoverCatchUp    SwitchoverStep = "catch-up"   // the successor has yet to apply the primary's writes
	SwitchoverCheckpoint SwitchoverStep = "checkpoint" // the primary is taking a checkpoint
	SwitchoverStatement  SwitchoverStep = "statement"  // the primary runs a statement whose rollback would take long
	SwitchoverReady      SwitchoverStep = "ready"      // the demotion and the promotion would be quick now
)
