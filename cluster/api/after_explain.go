package api

// StopsAndStarts reports whether the whole group is stopped and started again, on any node.
func (t Transition) StopsAndStarts() bool {
	return t.What == TransitionMove || t.What == TransitionRestart
}
