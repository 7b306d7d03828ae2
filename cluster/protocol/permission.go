package protocol

// Permission names an action that a node must have confirmed by the coordinator right
// before it begins. Exactly one field is set.
type Permission struct {
	Start string `json:"s,omitempty"` // the group to start
	Fence string `json:"f,omitempty"` // the node to fence
}
