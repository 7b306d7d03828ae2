package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/internal/process"
	"haven/internal/version"
	"haven/membership/peers"
	"haven/membership/rpc"
	"haven/problem"
	"haven/readiness/doctor"
)

// loopStats holds the loop's timing, for the status and the doctor.
type loopStats struct {
	lastStep atomic.Int64                 // when the loop last stepped the core, on CLOCK_BOOTTIME
	pause    atomic.Pointer[doctor.Pause] // the last long stall
}

// recordStall records a pause that came close to deadtime.
func (d *daemon) recordStall(late time.Duration) {
	if limit := d.published.Deadtime() / 2; limit > 0 && late >= limit {
		d.loopStats.pause.Store(&doctor.Pause{Length: late, End: time.Now()})
	}
}

// Diagnose runs the doctor's checks on all nodes, or on a witness only locally. This node's result comes first.
func (d *daemon) Diagnose(ctx context.Context, files bool) []control.Diagnosis {
	others := slices.DeleteFunc(d.Status().Nodes, func(n api.NodeStatus) bool {
		return n.Name == d.self.node || d.self.witness
	})
	all := make([]control.Diagnosis, 1+len(others))
	var wg sync.WaitGroup
	for i, n := range others {
		wg.Go(func() { all[i+1] = d.callDiagnose(ctx, n, files) })
	}
	all[0] = d.diagnose(ctx, files)
	wg.Wait()
	doctor.Compare(all)
	return all
}

func (d *daemon) callDiagnose(ctx context.Context, n api.NodeStatus, files bool) control.Diagnosis {
	unknown := func(format string, a ...any) control.Diagnosis {
		return control.Diagnosis{Node: n.Name, Unknown: fmt.Sprintf(format, a...)}
	}
	if n.State == api.NodeLeft {
		return unknown("havend is stopped on that node")
	}
	if !n.IsPresent() {
		return unknown("it is %s", n.State)
	}

	ctx, cancel := context.WithTimeout(ctx, peers.SlowTimeout)
	defer cancel()
	what := ""
	if files {
		what = "files"
	}
	got, err := d.peers.Call(ctx, n.Name, peers.MethodDiagnose, what)
	var e control.Diagnosis
	switch {
	case err != nil:
		return unknown("no response within %v", peers.SlowTimeout)
	case got.Code != int(api.CodeOK):
		return unknown("%s", got.Text)
	}
	if err := json.Unmarshal([]byte(got.Text), &e); err != nil {
		return unknown("cannot decode its response: %v", err)
	}
	if n.Witness {
		return sanitizeDiagnosis(n.Name, e)
	}
	return e
}

// handleDiagnose handles peers.MethodDiagnose.
func (d *daemon) handleDiagnose(ctx context.Context, r rpc.Request) rpc.Reply {
	b, err := json.Marshal(d.diagnose(ctx, r.Arg == "files"))
	if err != nil {
		return rpc.Reply{Code: int(api.CodeError), Text: err.Error()}
	}
	return rpc.Reply{Code: int(api.CodeOK), Text: string(b)}
}

// diagnose runs the doctor's checks on this machine.
func (d *daemon) diagnose(ctx context.Context, files bool) control.Diagnosis {
	cluster := &d.published.Active().Config
	order := diagnosisOrder{
		Node:     d.describeNode(cluster),
		Text:     d.file.Active().Text,
		Observed: health.LocalProblems(d.Status(), d.Links()),
		Problems: slices.Concat(d.file.CheckWitnessSecrets(), d.keys.CheckWitnessKey()),
		Files:    files,
	}
	result, err := diagnosisTask.Run(ctx, order)
	if err != nil {
		return control.Diagnosis{
			Node: d.self.node, Version: version.Number(), Timestamp: time.Now().UnixMilli(),
			Findings: []problem.Problem{doctor.NotChecked(d.self.node, err)},
		}
	}
	return result
}

// sanitizeDiagnosis returns a witness's diagnosis under the witness's real name, and without anything that a terminal
// or tar would act on.
func sanitizeDiagnosis(witness string, e control.Diagnosis) control.Diagnosis {
	plain := process.Printable
	out := control.Diagnosis{
		Node: witness, Unknown: plain(e.Unknown), Timestamp: e.Timestamp, Version: plain(e.Version),
		Facts: map[string]string{}, Files: map[string]string{},
	}
	for _, f := range e.Findings {
		out.Findings = append(out.Findings, problem.Problem{
			Code: problem.Code(plain(string(f.Code))),
			Node: witness, Part: plain(f.Part),
			Level:    f.Level,
			Headline: plain(f.Headline),
			Cause:    plain(f.Cause),
			Output:   api.Output(plain(string(f.Output))),
			Impact:   plain(f.Impact),
			Fix:      plain(f.Fix),
		})
	}
	for name, value := range e.Facts {
		out.Facts[plain(name)] = plain(value)
	}
	for name, text := range e.Files {
		name = plain(name)
		if filepath.IsLocal(name) {
			out.Files[name] = text
		}
	}
	return out
}
