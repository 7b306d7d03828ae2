package daemon

import (
	"context"
	"os"
	"time"

	"haven/agents/systemd"
	"haven/cluster/api"
	"haven/cmd/havend/internal/jobs"
)

// attachJobs lets the cluster record the runs of the timers in its groups.
func (d *daemon) attachJobs() {
	program, err := os.Executable()
	if err != nil {
		d.log.Error("cannot find the path of havend; the job of a timer may run twice in a period", "error", err)
		return
	}
	d.agents.AttachJobs(systemd.Jobs{
		Log:   jobLog{d},
		Begin: []string{program, jobs.BeginCommand, d.settings.Socket},
		End:   []string{program, jobs.EndCommand, d.settings.Socket},
	})
}

// jobLog implements systemd.JobLog.
type jobLog struct{ daemon *daemon }

func (l jobLog) LastRun(group, timer string) (api.JobRun, bool) {
	s := l.daemon.view.Status()
	if s == nil {
		return api.JobRun{}, false
	}
	return s.LastRun(group, timer)
}

// recordTimeout limits a request of jobLog.
const recordTimeout = 10 * time.Second

func (l jobLog) Record(verb api.Verb, run api.JobRun) {
	d := l.daemon
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), recordTimeout)
		defer cancel()
		result, err := d.requests.Request(ctx, api.Request{Verb: verb, Node: d.self.node, By: "haven", Job: &api.JobRequest{Run: run}})
		if err != nil || result.Code != api.CodeOK {
			d.log.Debug("cannot record the state of a timer; its next monitor tries again", "timer", run.Timer, "answer", result.Text, "error", err)
		}
	}()
}
