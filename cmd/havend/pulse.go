package main

import "time"

// pulse notifies systemd's watchdog from the loop, so that a stuck core does not look alive.
type pulse struct {
	limit time.Duration // systemd's WatchdogSec; 0: disabled
	given time.Time
	give  func()
}

// turned is called in each round with the time the core may sleep. It returns the time the loop
// may sleep, which is shorter if systemd needs a notification first.
func (p *pulse) turned(rest time.Duration) time.Duration {
	if p.limit == 0 {
		return rest
	}
	if time.Since(p.given) >= p.limit/3 {
		p.given = time.Now()
		p.give()
	}
	return min(rest, time.Until(p.given.Add(p.limit/3)))
}
