package daemon

import (
	"cmp"
	"context"
	"log/slog"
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
		Log:   jobLog{node: d.self.node, status: d.published.Status, request: d.requests.Request, log: d.log},
		Begin: []string{program, jobs.BeginCommand, d.settings.Socket},
		End:   []string{program, jobs.EndCommand, d.settings.Socket},
	})
}

// jobLog implements systemd.JobLog.
type jobLog struct {
	node    string
	status  func() *api.Status
	request func(context.Context, api.Request) (api.RequestResult, error)
	log     *slog.Logger
}

func (l jobLog) IsKept() bool {
	s := l.status()
	return s == nil || jobs.AreRecorded(s)
}

func (l jobLog) LastRun(group, timer string) (systemd.Run, bool) {
	s := l.status()
	if s == nil {
		return systemd.Run{}, false
	}
	run, ok := s.LastRun(group, timer)
	return systemd.Run{Invocation: run.Invocation, Began: time.UnixMilli(run.Began), Running: run.Running}, ok
}

func (l jobLog) RecordOrigin(timer string, origin time.Time) {
	go l.record(api.RequestBeginJob, api.JobRun{Timer: timer, Began: origin.UnixMilli()})
}

func (l jobLog) RecordEnd(invocation, result string) {
	run := api.JobRun{Invocation: invocation, Ended: time.Now().UnixMilli(), Result: cmp.Or(result, api.JobResultUnknown)}
	go l.record(api.RequestEndJob, run)
}

// recordTimeout limits a request of jobLog.
const recordTimeout = 10 * time.Second

func (l jobLog) record(verb api.Verb, run api.JobRun) {
	ctx, cancel := context.WithTimeout(context.Background(), recordTimeout)
	defer cancel()
	result, err := l.request(ctx, api.Request{Verb: verb, Node: l.node, By: "haven", Job: &api.JobRequest{Run: run}})
	if err != nil || result.Code != api.CodeOK {
		l.log.Debug("cannot record the state of a timer; its next monitor tries again", "answer", result.Text, "error", err)
	}
}
