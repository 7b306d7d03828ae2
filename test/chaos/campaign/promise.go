package campaign

import "fmt"

// Promise is one of the sentences of docs/promises.md. The audits have no exemptions from them: the assumptions of
// that page limit which faults are drawn, and never what is judged.
type Promise string

// These are the promises.
const (
	NoSecondStart   Promise = "Haven never starts a group that requires quorum or fencing while it runs elsewhere"
	NoLostWrite     Promise = "with synchronous replication, no acknowledged write is lost"
	NoNeedlessStop  Promise = "a fault of a standby or of the witness stops no healthy group"
	Recovery        Promise = "when the faults have ended, each group runs once, or the status names a command that brings this about"
	OKMeansFailover Promise = "when the status says OK, each group survives a power cut of its owner"

	// These are the two halves of the sixth promise.
	NoWorseThanOneServer Promise = "a group without data is never down for longer than on a single server, plus one failover for each fault"
	NoHarmToTheMachine   Promise = "Haven's own work does not harm the machine"
)

// BrokenBy returns an error that names the promise and the evidence against it. It returns nil if there is no evidence.
func (p Promise) BrokenBy(evidence error) error {
	if evidence == nil {
		return nil
	}
	return fmt.Errorf("the promise %q is broken: %w", p, evidence)
}
