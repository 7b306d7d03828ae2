package diagnosis

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"haven/agents/standard"
	"haven/config"
	"haven/control"
	"haven/fencing"
	"haven/internal/child"
	"haven/internal/phrase"
	"haven/internal/safefile"
	"haven/internal/version"
	"haven/problem"
	"haven/readiness/doctor"
	"haven/resources"
)

// The daemon does not examine the machine itself. These tasks run in child processes.
var (
	examinationTask = &child.Task[examinationOrder, doctor.Examination]{Name: "survey", Timeout: 30 * time.Second, Do: examineMachine}
	// The timeout is shorter than peers.SlowTimeout.
	diagnosisTask = &child.Task[diagnosisOrder, control.Diagnosis]{Name: "doctor", Timeout: 16 * time.Second, Do: diagnoseMachine}
)

// ChildTasks returns the tasks for which this package starts a child process.
func ChildTasks() []child.Server { return []child.Server{examinationTask, diagnosisTask} }

// Node describes a daemon. It does not change while the daemon runs.
type Node struct {
	Name, Unit, Boot string
	Witness          bool

	RunDir, ConfigFile, HeartbeatDir string
	SplitBrainAccepted               bool
}

// nodeDescription is what a child process knows of its daemon.
type nodeDescription struct {
	Node
	Cluster *config.Cluster
	Pause   *doctor.Pause
}

func (s *Service) describeNode(c *config.Cluster) nodeDescription {
	n := nodeDescription{Node: s.options.Node, Cluster: c}
	if stall := s.options.Published.LastStall(); stall != nil {
		n.Pause = &doctor.Pause{Length: stall.Length, End: stall.End}
	}
	return n
}

// programs returns the runner for the programs of the checks. purpose labels them in messages.
func (n nodeDescription) programs(purpose string) resources.Programs {
	return resources.Programs{Dir: n.RunDir, Boot: n.Boot, Purpose: purpose}
}

// machine describes this machine for the doctor's checks.
func (n nodeDescription) machine(purpose string) *doctor.Machine {
	m := doctor.Local(n.programs(purpose))
	m.Unit = n.Unit
	m.Cluster = n.Cluster
	m.Node = n.Name
	m.Daemon = &doctor.Daemon{Pause: n.Pause}
	return m
}

// source returns where this node has its configuration and its agents.
func (n nodeDescription) source() standard.Source {
	return standard.Source{
		File: n.ConfigFile, Heartbeat: n.HeartbeatDir, SplitBrain: n.SplitBrainAccepted,
		Node: n.Name, RunDir: n.RunDir, Programs: resources.Programs{Purpose: "meta-data"},
	}
}

// examinationOrder asks for doctor.Examine.
type examinationOrder struct {
	Node     nodeDescription
	Complete bool
}

// examine has a child process examine this machine for the survey.
func (s *Service) examine(ctx context.Context, c *config.Cluster, complete bool) (doctor.Examination, error) {
	return examinationTask.Run(ctx, examinationOrder{Node: s.describeNode(c), Complete: complete})
}

func examineMachine(ctx context.Context, order examinationOrder) (doctor.Examination, error) {
	n := order.Node
	source := n.source()
	source.Lenient = true // as for the daemon's own agents
	registry := source.Agents(n.Name, n.Witness).Registry
	m := n.machine("survey")
	m.AgentRisks = func(ctx context.Context, g *config.Group) problem.List {
		return registry.FailoverRisks(ctx, n.Cluster, g, n.programs("survey").Transient())
	}
	return doctor.Examine(ctx, m, order.Complete)
}

// diagnosisOrder asks for doctor.Diagnose.
type diagnosisOrder struct {
	Node     nodeDescription
	Text     string // the active configuration; empty with Heartbeat's files
	Observed []problem.Problem
	Problems problem.List // what the daemon has found in its files
	Files    bool
}

func diagnoseMachine(ctx context.Context, order diagnosisOrder) (control.Diagnosis, error) {
	n := order.Node
	m := n.machine("doctor")
	m.Observed = order.Observed

	// The doctor checks the active configuration, whatever the file contains. Only Heartbeat's files are read from the
	// disk, because the cluster does not store them.
	source := n.source()
	source.Active = n.Cluster
	source.Check = fencing.Validator(ctx, resources.Programs{Purpose: "fencing"})
	if order.Text != "" {
		source.Text = order.Text
		source.Heartbeat = ""
		source.SplitBrain = false
	}
	r, err := source.Read()
	if r != nil {
		m.Problems = r.Warnings
	}
	if err != nil {
		m.AddProblem(err)
	}
	m.Problems = slices.Concat(m.Problems, order.Problems, n.checkPermissions())
	return doctor.Diagnose(ctx, m, version.Number(), order.Files), nil
}

// checkPermissions finds a configuration file that too many users may change or read.
func (n nodeDescription) checkPermissions() (found problem.List) {
	file := n.ConfigFile
	if n.HeartbeatDir != "" {
		file = filepath.Join(n.HeartbeatDir, "haresources")
	}
	if err := safefile.CheckProtected(file); errors.Is(err, safefile.ErrUnsafe) && !n.Witness {
		found = append(found, problem.Problem{
			Headline: "anyone who can change the configuration gains root on every node",
			Fix:      err.Error(),
		})
	}
	hasWebhook := slices.ContainsFunc(n.Cluster.Alerts, func(a config.Alert) bool { return a.Webhook != "" })
	info, err := os.Stat(file)
	worldReadable := err == nil && info.Mode()&0o004 != 0
	if hasWebhook && worldReadable {
		found = append(found, problem.Problem{
			Headline: "all users can read a webhook URL in " + file,
			Fix:      "chmod 600 " + phrase.Shell(file) + "*",
		})
	}
	return found
}
