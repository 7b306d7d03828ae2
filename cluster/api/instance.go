package api

// InstanceState says why the check of a service that runs on all nodes fails on one of them.
type InstanceState string

// The states of an instance.
const (
	// InstanceRestarting is no failure: Haven, an administrator or a package is starting or restarting the unit.
	InstanceRestarting InstanceState = "restarting"
	// InstanceUnhealthy means that the check has begun to fail although the unit was active.
	InstanceUnhealthy InstanceState = "unhealthy"
	// InstanceDown means that the unit has ended without a plan, or cannot start.
	InstanceDown InstanceState = "down"
)
