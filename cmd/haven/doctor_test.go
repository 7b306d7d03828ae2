package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/doctor"
	"haven/control"
	"haven/problem"
)

func TestDoctor(t *testing.T) {
	x := clitest.NewFixture(t, clitest.Office())
	x.Daemon.DiagnoseFunc = func(files bool) []control.Diagnosis {
		if files {
			t.Error("files were asked for")
		}
		return clitest.Diagnoses()
	}
	text := x.Show(t, "doctor", "--json doctor")
	x.Daemon.DiagnoseFunc = func(bool) []control.Diagnosis { return []control.Diagnosis{{Node: "n1"}, {Node: "n2"}} }
	clitest.Golden(t, "doctor", text+x.Show(t, "doctor"))

	var all []control.Diagnosis
	if text, code := x.Haven(t, "--json", "doctor"); code != 0 || json.Unmarshal([]byte(text), &all) != nil || len(all) != 2 {
		t.Errorf("%d %s", code, text)
	}
}

// A daemon that was started before haven init has failed, which is no reason for init to warn.
func TestWarnAboutHostIgnoresTheDaemon(t *testing.T) {
	var out strings.Builder
	diagnose := func(context.Context, bool) (control.Diagnosis, error) {
		return control.Diagnosis{Findings: []problem.Problem{
			{Code: control.DaemonCheck, Level: problem.Crit, Headline: "havend has exited"},
			{Code: "managers", Level: problem.Crit, Headline: "keepalived runs"},
		}}, nil
	}
	doctor.WarnAboutHost(t.Context(), &cli.Env{Out: &out, Host: cli.Host{Diagnose: diagnose}})
	if text := out.String(); strings.Contains(text, "havend") || !strings.Contains(text, "keepalived") {
		t.Errorf("got:\n%s", text)
	}
}

func TestManyNodesDoNotShortenTheHeadline(t *testing.T) {
	var out strings.Builder
	nodes := strings.Repeat("node, ", 20) + "n1"
	doctor.PrintFinding(&cli.Env{Out: &out}, problem.Problem{Level: problem.Warn, Headline: "a: b; c", Cause: "d"}, nodes)
	if want := "WARN: a: b; c\n  cause: d\n         found on " + nodes + "\n"; out.String() != want {
		t.Errorf("got:\n%s", &out)
	}
}

// TestDoctorAlone: without a daemon, as before the first start, doctor checks the local
// machine.
func TestDoctorAlone(t *testing.T) {
	x := &clitest.Fixture{Machine: func(context.Context, bool) (control.Diagnosis, error) {
		return control.Diagnosis{Findings: []problem.Problem{{Code: "managers", Level: problem.Crit,
			Impact:   "two cluster managers claim the same virtual IP, or stop each other's services",
			Headline: "keepalived runs", Fix: "systemctl disable --now keepalived, once Haven has adopted its groups"}}}, nil
	}}
	text := x.Show(t, "doctor")
	x.Machine = func(context.Context, bool) (control.Diagnosis, error) { return control.Diagnosis{}, nil }
	clitest.Golden(t, "doctor-alone", text+x.Show(t, "doctor"))
}
