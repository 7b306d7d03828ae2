// Package diagnosis runs the doctor's checks for the daemon: on all nodes when an operator asks, and on this node in a
// periodic survey. The checks themselves run in child processes.
package diagnosis

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
	"haven/internal/process"
	"haven/internal/version"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
	"haven/readiness/doctor"
)

// MethodDiagnose has the node diagnose its machine. The argument is withFiles or empty.
const MethodDiagnose peers.Method[string, control.Diagnosis] = peers.NameDiagnose

// withFiles also asks for the files for a report.
const withFiles = "files"

// Options configures a Service. All fields are required.
type Options struct {
	Node      Node
	Published *published.State
	Peers     *peers.Client

	Status       func() api.Status // the published status, completed with what only this daemon knows
	Links        func() []health.Link
	ConfigText   func() string       // of the active configuration; empty with Heartbeat's files
	FileProblems func() problem.List // what the daemon has found in its files
}

// Service answers haven doctor. It is safe for concurrent use.
type Service struct{ options Options }

// New returns a Service.
func New(o Options) *Service { return &Service{options: o} }

// Diagnose runs the doctor's checks on all nodes, or on a witness only locally. This node's result comes first.
func (s *Service) Diagnose(ctx context.Context, files bool) []control.Diagnosis {
	others := slices.DeleteFunc(s.options.Status().Nodes, func(n api.NodeStatus) bool {
		return n.Name == s.options.Node.Name || s.options.Node.Witness
	})
	all := make([]control.Diagnosis, 1+len(others))
	var wg sync.WaitGroup
	for i, n := range others {
		wg.Go(func() { all[i+1] = s.callDiagnose(ctx, n, files) })
	}
	all[0] = s.diagnose(ctx, files)
	wg.Wait()
	doctor.Compare(all)
	return all
}

func (s *Service) callDiagnose(ctx context.Context, n api.NodeStatus, files bool) control.Diagnosis {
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
		what = withFiles
	}
	diagnosis, err := MethodDiagnose.Call(ctx, s.options.Peers.Call, n.Name, what)
	switch {
	case peers.IsUnanswered(err):
		return unknown("no response within %v", peers.SlowTimeout)
	case err != nil:
		return unknown("%v", err)
	case n.Witness:
		return sanitizeDiagnosis(n.Name, diagnosis)
	}
	return diagnosis
}

// HandleDiagnose handles MethodDiagnose.
func (s *Service) HandleDiagnose(ctx context.Context, r peers.Request[string]) (control.Diagnosis, error) {
	return s.diagnose(ctx, r.Arg == withFiles), nil
}

// diagnose runs the doctor's checks on this machine.
func (s *Service) diagnose(ctx context.Context, files bool) control.Diagnosis {
	cluster := &s.options.Published.Active().Config
	order := diagnosisOrder{
		Node:     s.describeNode(cluster),
		Text:     s.options.ConfigText(),
		Observed: health.LocalProblems(s.options.Status(), s.options.Links()),
		Problems: s.options.FileProblems(),
		Files:    files,
	}
	result, err := diagnosisTask.Run(ctx, order)
	if err != nil {
		return control.Diagnosis{
			Node: s.options.Node.Name, Version: version.Number(), Timestamp: time.Now().UnixMilli(),
			Findings: []problem.Problem{doctor.NotChecked(s.options.Node.Name, err)},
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
