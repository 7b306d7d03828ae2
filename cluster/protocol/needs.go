package protocol

// CheckReport is the newest result of a check on one node.
//
// A group can depend on a service that belongs to the machine, such as a proxy that runs on
// every node. Each node checks the service and reports the result, which placement uses.
type CheckReport struct {
	Check  string `json:"n"`
	OK     bool   `json:"o"`
	Reason string `json:"t,omitempty"`
	Since  int64  `json:"w"` // when OK last changed, in Unix milliseconds
}
