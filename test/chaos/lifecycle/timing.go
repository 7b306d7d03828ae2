package main

import (
	"time"

	"haven/config"
)

// timings are the choices of changeTiming. Each leaves room for a busy machine, and for file.warntimeOffset.
var timings = []config.Timing{
	{Keepalive: 500 * time.Millisecond, Deadtime: 2 * time.Second},
	{Keepalive: 200 * time.Millisecond, Deadtime: 1600 * time.Millisecond},
	{Keepalive: 250 * time.Millisecond, Deadtime: 3 * time.Second},
	{Keepalive: 800 * time.Millisecond, Deadtime: 2500 * time.Millisecond},
}

// changeTiming applies another keepalive and deadtime.
func (t *stepRun) changeTiming() error {
	return t.applyOn(t.target, func(f *file) { f.timing = pick(t.random, timings) })
}
