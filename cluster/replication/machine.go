package replication

// Machine identifies the holder of a copy of the data. A node's name is not enough: a new machine can take
// the name of a dead one, and must not inherit its claim to the newest data. The zero value means none.
type Machine struct {
	Node string `json:"node"`
	// Lost means that the machine has been replaced or removed, so the copy is gone.
	Lost bool `json:"lost,omitempty"`
	// Restored qualifies Lost: the machine still exists, but has been restored from a backup, with an older copy.
	Restored bool `json:"restored,omitempty" since:"7"`
}

// On returns the machine that has a node's name now.
func On(node string) Machine { return Machine{Node: node} }

// BeforeRestore returns the machine that a node was until it was restored from a backup.
func BeforeRestore(node string) Machine { return Machine{Node: node, Lost: true, Restored: true} }

// Is reports whether m is the machine that has a node's name now.
func (m Machine) Is(node string) bool { return m == On(node) }

// IsZero reports whether m names no machine.
func (m Machine) IsZero() bool { return m.Node == "" }

// Member returns the name under which the machine is part of the cluster, or "" for a lost machine.
func (m Machine) Member() string {
	if m.Lost {
		return ""
	}
	return m.Node
}

// String returns the machine's name for messages.
func (m Machine) String() string {
	switch {
	case m.Restored:
		return m.Node + " before its restore"
	case m.Lost:
		return "the old " + m.Node
	}
	return m.Node
}
