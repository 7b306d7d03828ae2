// Package doctor implements the troubleshooting commands: haven doctor, report and profile.
package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
	"haven/cmd/haven/internal/drbdsetup"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/clock/sysclock"
	"haven/internal/phrase"
	"haven/internal/version"
	"haven/problem"
	"haven/readiness/doctor"
	"haven/resources"
)

// Command returns the command "haven doctor".
func Command(env *cli.Env) *cobra.Command {
	var accepted bool
	cmd := &cobra.Command{
		Use:     "doctor",
		Short:   "Check every node for common causes of outages",
		Long:    doctorHelp,
		Example: "  haven doctor",
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, alone, err := diagnose(cmd.Context(), env, false)
			if err != nil {
				return err
			}
			if env.JSON {
				env.PrintJSON(all)
			} else {
				printWatchdogs(cmd.Context(), env)
				printDiagnoses(env, all, alone)
				printRehearsalHint(cmd.Context(), env)
			}
			if !alone {
				if err := offerCorrections(cmd.Context(), env, all, accepted); err != nil {
					return err
				}
			}
			if level := worstLevel(all); level != problem.OK {
				return cli.ExitCode(int(level))
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&accepted, "yes", "y", false, "correct an unsafe setup of DRBD without asking")
	return cmd
}

// offerCorrections offers to correct the setup of DRBD, and removes the findings that are corrected.
func offerCorrections(ctx context.Context, env *cli.Env, all []control.Diagnosis, accepted bool) error {
	var found []problem.Problem
	for _, d := range all {
		found = append(found, d.Findings...)
	}
	corrected, err := drbdsetup.Offer(ctx, env, env.Dial(), found, accepted)
	if !corrected {
		return err
	}
	for i := range all {
		all[i].Findings = slices.DeleteFunc(all[i].Findings, drbdsetup.IsCorrectable)
	}
	return nil
}

// printWatchdogs says which watchdogs are armed. softdog is no finding: many machines have nothing better.
func printWatchdogs(ctx context.Context, env *cli.Env) {
	report, err := env.Dial().Status(ctx)
	if err != nil {
		return // the diagnosis reports a daemon that does not answer
	}
	if armed := cli.ArmedWatchdogs(report.Nodes); len(armed) > 0 {
		env.Printf("watchdog armed: %s\n", strings.Join(armed, " "))
	}
}

// printRehearsalHint mentions the key rehearse to operators who have services, and have not set that key.
func printRehearsalHint(ctx context.Context, env *cli.Env) {
	c, err := env.Dial().Configuration(ctx)
	if err != nil || c.Text == "" || haventoml.HasKey(c.Text, "rehearse") {
		return
	}
	if slices.ContainsFunc(c.Active.Groups, func(g config.Group) bool { return !g.AddressesOnly() }) {
		env.Printf("hint: standby nodes can regularly test their services in a sandbox: haven configure set rehearse=true\n" +
			"      To run that test once: haven rehearse\n")
	}
}

// diagnose asks the daemon to diagnose all nodes. Without a daemon it diagnoses only this machine.
func diagnose(ctx context.Context, env *cli.Env, files bool) (all []control.Diagnosis, localOnly bool, err error) {
	all, err = env.Dial().Diagnose(ctx, files)
	var e *control.Error
	if !errors.As(err, &e) || e.Code != api.CodeDisconnected {
		return all, false, err
	}
	own, err := env.Host.Diagnose(ctx, files)
	return []control.Diagnosis{own}, true, err
}

// localTimeout is the timeout of the doctor's checks without a daemon. Health checks have their own.
const localTimeout = 20 * time.Second

// DiagnoseLocally diagnoses this machine without a daemon, using its configuration if there is one.
func DiagnoseLocally(ctx context.Context, env *cli.Env, files bool) (control.Diagnosis, error) {
	m, err := localMachine(env)
	if err != nil {
		return control.Diagnosis{}, err
	}
	return diagnoseMachine(ctx, env, m, files)
}

// localMachine returns this machine with its configuration, if there is one.
func localMachine(env *cli.Env) (*doctor.Machine, error) {
	if os.Geteuid() != 0 {
		return nil, cli.Errorf(api.CodeNoPermission,
			"havend is not running, and only root can run the checks without it; run this command as root")
	}
	m := doctor.Local(resources.Programs{Purpose: "doctor"})
	m.Unit = env.Instance.TemplateUnit()
	s := configure.Source{File: env.Instance.Config(), CheckAgents: true}
	r, err := s.Read()
	if r != nil {
		m.Cluster = &r.Loaded.Cluster
		m.Node = r.Node
		m.Problems = r.Warnings
		m.LookUpAgents(r.Registry)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.AddProblem(err)
	}
	return m, nil
}

// diagnoseMachine runs the doctor's checks, and the health checks unless the result is for a bug report.
func diagnoseMachine(ctx context.Context, env *cli.Env, m *doctor.Machine, files bool) (control.Diagnosis, error) {
	if !files {
		boot, err := sysclock.BootID()
		if err != nil {
			return control.Diagnosis{}, err
		}
		programs := resources.Programs{Dir: env.Instance.RunDir(), Boot: boot, Purpose: "check"}
		m.TryChecks(ctx, programs)
	}
	ctx, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	return doctor.Diagnose(ctx, m, version.Number(), files), nil
}

// WarnAboutHost prints the doctor's findings on a machine that is about to become a node. The findings are only
// warnings: during a migration, keepalived runs until Haven is ready.
func WarnAboutHost(ctx context.Context, env *cli.Env) {
	if env.JSON || !env.Instance.IsDefault() { // the checks are about port 694 and havend.service
		return
	}
	own, _ := env.Host.Diagnose(ctx, false) // a failed diagnosis has no findings
	for _, f := range own.Findings {
		if f.Code == control.DaemonCheck { // the caller is about to enable and start the daemon
			continue
		}
		PrintFinding(env, f, "")
	}
}

// PrintFinding prints a finding with its impact and its fix. where lists the nodes that have the finding, or is empty.
// The list precedes the headline if there is room.
func PrintFinding(env *cli.Env, p problem.Problem, where string) {
	prefixed := where + ": " + p.Headline
	switch {
	case where == "":
	case len(prefixed) <= problem.MaxHeadline:
		p.Headline = prefixed
	default:
		p.Cause = strings.TrimSpace(p.Cause + "\nfound on " + where)
	}
	env.Printf("%s", env.FormatProblem(p))
}

func worstLevel(all []control.Diagnosis) problem.Level {
	level := problem.OK
	for _, e := range all {
		if e.Unknown != "" {
			level = max(level, problem.Warn)
		}
		for _, f := range e.Findings {
			level = max(level, f.Level)
		}
	}
	return level
}

// printFindings shows each finding once, the worst first, with the affected nodes. It returns the findings, and the
// nodes that were checked.
func printFindings(env *cli.Env, all []control.Diagnosis) (found []problem.Problem, diagnosed []string) {
	nodes := map[problem.Problem][]string{}
	for _, e := range all {
		if e.Unknown == "" {
			diagnosed = append(diagnosed, e.Node)
		}
		for _, f := range e.Findings {
			f.Subject = problem.Subject{} // the subject is not printed
			if slices.Contains(nodes[f], e.Node) {
				continue
			}
			if nodes[f] == nil {
				found = append(found, f)
			}
			nodes[f] = append(nodes[f], e.Node)
		}
	}

	for _, level := range []problem.Level{problem.Crit, problem.Warn} {
		for _, f := range found {
			if f.Level == level {
				PrintFinding(env, f, strings.Join(nodes[f], ", "))
			}
		}
	}

	for _, e := range all {
		if e.Unknown != "" {
			env.Printf("%s", env.FormatProblem(problem.Problem{
				Level: problem.Warn, Headline: e.Node + " could not be checked", Cause: e.Unknown, Fix: "on " + e.Node + ": haven doctor",
			}))
		}
	}
	return found, diagnosed
}

// printDiagnoses shows the findings, and a summary.
func printDiagnoses(env *cli.Env, all []control.Diagnosis, localOnly bool) {
	found, diagnosed := printFindings(env, all)
	checked := phrase.And(diagnosed)
	if localOnly {
		checked = "only this machine, because havend is not running"
	}
	result := "no problems"
	if len(found) > 0 {
		result = phrase.Count(len(found), "problem")
	}
	env.Printf("%s found (checked %s)\n", result, checked)
}
