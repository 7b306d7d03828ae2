package simulation

import (
	"fmt"
	"strconv"

	"haven/cluster/api"
)

// jobRequest parses the arguments TIMER RUN. The number of a run also serves as its time, so the node claims to know
// the run with the previous number.
func (c *command) jobRequest() (*api.JobRequest, error) {
	timer := c.next()
	number, err := strconv.ParseInt(c.next(), 10, 64)
	if err != nil {
		return nil, fmt.Errorf("read the number of the run: %w", err)
	}
	run := api.JobRun{Timer: timer, Invocation: fmt.Sprint(timer, " ", number), Began: number, Ended: number, Result: api.JobSucceeded}
	return &api.JobRequest{Run: run, After: number - 1}, nil
}
