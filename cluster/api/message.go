package api

// FailureReport is a failure that a node reports for the log.
type FailureReport struct {
	Number   int64  `json:"n"` // rises within a group and a start of the daemon
	Resource string `json:"r"`
	Action   Action `json:"a"`
	Fatal    bool   `json:"f,omitempty"`
	Block    bool   `json:"b,omitempty"` // a failed stop: nothing may start elsewhere
	NeverRan bool   `json:"s,omitempty"` // the node has not run the group in this boot, whoever owns it
	Reason   string `json:"t"`
}

// Refusal is the result of an order that was not carried out.
type Refusal struct {
	ID     string      `json:"id"`
	Result OrderResult `json:"r"`
}
