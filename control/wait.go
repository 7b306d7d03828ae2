package control

import (
	"context"
	"errors"
	"time"

	"haven/cluster/api"
	"haven/control/health"
)

// settleTime is how long a service must run before Wait reports success. It is monitored within
// that time: many scripts report a successful start of a process that exits at once.
const settleTime = 2 * time.Second

// Wait watches the status until an accepted order has taken effect, or cannot. The result has Code
// 0 and the new state, or the reason for the failure. If ctx expires first, Code is
// api.CodeTimeout and Text names what was still pending. A newly started service must stay up
// for two seconds.
func (c *Client) Wait(ctx context.Context, o api.Order, accepted api.OrderResult) (api.OrderResult, error) {
	goal := health.NewGoal(o, accepted)
	progress := health.Progress{Text: "no status received yet"}
	watch, cancel := context.WithCancel(ctx)
	defer cancel()
	var settle *time.Timer // ends the watch once the goal has held for settleTime; nil while it is not reached
	for report, err := range c.Watch(watch) {
		if err != nil && settle != nil && watch.Err() != nil {
			return accepted.WithOutcome(progress.Code, progress.Text), nil
		}
		if err != nil {
			var e *Error
			if errors.As(err, &e) && e.Code == api.CodeTimeout {
				return accepted.WithOutcome(api.CodeTimeout, progress.Text), nil
			}
			if e != nil {
				err = &Error{Code: e.Code, Text: e.Text + " (the order is stored: " + accepted.Text + ")"}
			}
			return accepted, err
		}
		v := goal.Evaluate(report.Status)
		switch {
		case v.Final && !v.Fresh:
			return accepted.WithOutcome(v.Code, v.Text), nil
		case v.Final && settle == nil:
			settle = time.AfterFunc(settleTime, cancel)
		case !v.Final && settle != nil:
			if settle.Stop() {
				settle = nil
			}
		}
		if v.Final || settle == nil {
			progress = v
		}
	}
	return accepted, &Error{Code: api.CodeDisconnected, Text: "the connection to the daemon was closed"}
}
