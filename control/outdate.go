package control

// OutdateRequest is what the fence-peer handler of 0.3.0 and older sends to have a node mark its DRBD data as outdated.
type OutdateRequest struct {
	Node     string `json:"node"`
	Resource string `json:"resource"` // as in drbd.conf
}

// Outdated is the answer. Code is the handler's exit code, and now always 1: nothing is known about the node.
type Outdated struct {
	Code int    `json:"code"`
	Text string `json:"text"`
}
