package agents

import "context"

// Judge is an agent that knows what this node's copy of a resource is worth,
// whether it runs here or not.
type Replicated interface {
	// Judge looks and changes nothing. It may be called at any time, also while
	// an operation of the resource is under way. What it cannot find out it leaves
	// out.
	CopyState(ctx context.Context, c *Call) CopyState
}

// Standing is what a node's copy of a resource is worth.
type CopyState struct {
	// Rank is 0 for a copy as good as can be; where several nodes could have the
	// resource those with a larger one come later.
	Rank int `json:"rank,omitempty"`
	// Unfit says why the resource must not be started here now; empty: it may be.
	Unfit string `json:"unfit,omitempty"`
	// Sole says why no other node could take it over from this one now; empty: one could.
	Sole string `json:"sole,omitempty"`
	// Whole says that another node has just been seen to have all the data that this
	// one has. Without that it is not known, and no reproach.
	Whole bool `json:"whole,omitempty"`
	// Detail is how it is, for people, in one line.
	Detail string `json:"detail,omitempty"`
}
