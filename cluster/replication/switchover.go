package replication

// Switchover says how far a primary has prepared for a planned move to Task.Successor. The primary accepts writes
// meanwhile.
type Switchover struct {
	Successor string         `json:"successor"`
	Step      SwitchoverStep `json:"step,omitempty"` // empty: the primary has not begun yet
	// Overdue means that the preparation takes longer than usual, and may take much longer.
	Overdue bool `json:"overdue,omitempty"`
	// Stalled means that the successor has applied nothing for a while, perhaps because of one long statement.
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
