package api

// Forwarding describes the connections that have stayed on a group's former owners after a planned move.
type Forwarding struct {
	// Connections is the number of TCP connections that are left.
	Connections int `json:"connections"`
	// Until is when the last of them is reset, in Unix milliseconds on the owner's clock.
	Until int64 `json:"until"`
}

// InProgress reports whether the owner forwards connections.
func (f Forwarding) InProgress() bool { return f.Until != 0 }
