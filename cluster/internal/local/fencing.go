package local

import "haven/config"

// Callable reports whether a device has an agent to call.
func Callable(d config.FenceDevice) bool { return d.Agent != config.FenceWatchdog }
