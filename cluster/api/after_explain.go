package api

func (x Transition) StopsAndStarts() bool {
	return x.What == TransitionMove || x.What == TransitionRestart
}
