package protocol

// FenceReport is an executor's report of the fencing attempt in entry Index. Off means
// success.
type FenceReport struct {
	Index  uint64 `json:"i"`
	Begun  bool   `json:"b,omitempty"` // still running: Off and Reason are not set
	Off    bool   `json:"o"`
	Reason string `json:"t"`
}
