//go:build !amd64

package vm

// clockParameters returns none: on this processor the machines have to calibrate their clocks themselves.
func clockParameters() string { return "" }
