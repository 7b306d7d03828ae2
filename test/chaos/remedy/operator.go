package remedy

import "time"

// Operator decides when to follow the status's advice. Like a person, it does not react to advice that is soon
// withdrawn. It is not safe for concurrent use.
type Operator struct {
	Delay time.Duration // how long the status must advise a command

	since map[Command]time.Time
}

// Due takes the commands that the status advises now, and returns those that it has advised throughout the delay.
// Their delay then starts again.
func (o *Operator) Due(advised []Command) (due []Command) {
	before := o.since
	o.since = map[Command]time.Time{}
	for _, c := range advised {
		since, known := before[c]
		if !known {
			since = time.Now()
		}
		if time.Since(since) < o.Delay {
			o.since[c] = since
			continue
		}
		due = append(due, c)
	}
	return due
}
