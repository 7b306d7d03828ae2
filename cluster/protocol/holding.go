package protocol

import "haven/config"

// Holding says whether a group may still run on this node.
type Holding struct {
	Group string `json:"group"`
	// Definition has the resources that may run, even if no configuration has them any more. It is nil once all
	// have stopped. It may contain secrets.
	Definition *config.Group `json:"definition,omitempty"`
	// NeverRan means that the group was only found active: this node has not run the group as the owner in this boot.
	NeverRan bool `json:"never_ran,omitempty"`
}

// KeepHolding asks the driver to save a Holding for the next daemon of this boot; see Options.Holdings. A driver that
// cannot save the Holding must discard the group's previous Holding.
type KeepHolding struct{ Holding Holding }

func (KeepHolding) effect() {}
