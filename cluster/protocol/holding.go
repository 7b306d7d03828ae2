package protocol

import "haven/config"

// Holding says whether a group may still run on this node.
type Holding struct {
	Group string `json:"group"`
	// Definition has the resources that may run, even if no configuration has them any more. It is nil once all
	// have stopped. It may contain secrets.
	Definition *config.Group `json:"definition,omitempty"`
	// NeverRan means that it was only found here: no daemon of this boot has run it as its owner.
	NeverRan bool `json:"never_ran,omitempty"`
}

// KeepHolding asks the driver to keep a Holding for the next daemon of this boot; see Options.Holdings.
// If it cannot, it must discard the previous one of that group.
type KeepHolding struct{ Holding Holding }

func (KeepHolding) effect() {}
