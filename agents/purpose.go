package agents

// Purpose is the question that a Monitor has to answer. Start and Stop ignore it.
type Purpose int

const (
	// CheckHealth asks whether a resource that should be running on this node works. The answer is Running if it does,
	// Soft if it has a problem that neither a restart nor a move would solve, Failed if it is broken, and Stopped if it
	// has ended. Failed and Stopped cause a recovery, so an agent that cannot find out answers Soft or Unanswered.
	CheckHealth Purpose = iota

	// Probe asks whether the resource is active on this node, when its state is unknown, as after the start of the
	// daemon. The answer is Running if it is, and Stopped if it is not. The agent need not test the resource's health,
	// and the node need not be able to run the resource. Failed means that the resource may be active in part, and a
	// stop follows. Call.Foreign and Call.Cleaned qualify a probe.
	Probe

	// CheckIdle asks whether a resource that is believed to be stopped still is, and whether this node could run it. It
	// is asked of an address, and of any resource for which the node has lacked something. The answer is Stopped if a
	// start could succeed, and Unable while something is missing. An instance that is starting, stopping or broken is
	// Running, so that it gets stopped.
	CheckIdle

	// FindStray asks whether something else has started a resource that is believed to be stopped. A standby asks that
	// periodically, and before another node starts a protected group. The answer is Running if there is an instance,
	// whatever its health and even if it is starting or stopping, and Stopped if there is none. Failed is not counted as
	// a failure of the resource, and only leaves the question open.
	FindStray
)

// IsIdle reports whether the resource is believed to be stopped on this node.
func (p Purpose) IsIdle() bool { return p == CheckIdle || p == FindStray }

// AsksOnlyPresence reports whether the only question is whether the resource is active on this node.
func (p Purpose) AsksOnlyPresence() bool { return p == Probe || p == FindStray }
