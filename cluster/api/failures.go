package api

// BlockingFailure is a failure that blocks a group, usually a failed stop. The group starts nowhere
// until `cleanup`, or until the node is fenced.
type BlockingFailure struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
	Reason   string `json:"reason"`
	Fence    bool   `json:"fence,omitempty"`     // the node is to be fenced for it
	NeverRan bool   `json:"never_ran,omitempty"` // see FailureReport
	Boot     string `json:"boot,omitempty"`      // in which the stop failed; the log may learn of that boot only later
	// Replaced means that no resource has failed: another machine has taken the node's name, and Boot may still be up.
	Replaced bool `json:"replaced,omitempty"`
}
