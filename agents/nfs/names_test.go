package nfs

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/internal/exports"
	"haven/internal/process"
)

func TestNamesAreRetried(t *testing.T) {
	a := newAgent(t)
	volume, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	answers := map[string]string{}
	runs := 0
	programs := runnerFunc(func(_ context.Context, c process.Command) process.Output {
		if filepath.Base(c.Path) == "exportfs" {
			runs++
			write(t, a.path(exportTable), strings.ReplaceAll(a.kernel().read(exportsLink), " app(", " app.example.org("))
			return process.Output{}
		}
		if answer, ok := answers[c.Args[len(c.Args)-1]]; ok {
			return process.Output{Stdout: answer}
		}
		return process.Output{Exit: 124}
	})
	c := &agents.Call{Runner: programs, Log: slog.New(slog.DiscardHandler), Depth: agents.Survey}
	c.Resource.Items = []string{"nfs::" + volume + "::10.0.0.1,app,@lab,*.org,fd00::/64"}
	check := func(wantRuns int, wantClients string) error {
		t.Helper()
		err := a.checkExports(t.Context(), c, server{Volumes: []string{volume}})
		var clients []string
		for _, x := range a.activeExports() {
			clients = append(clients, x.Client)
		}
		if got := strings.Join(clients, ","); runs != wantRuns || got != wantClients {
			t.Errorf("%d runs of exportfs and %s, want %d and %s", runs, got, wantRuns, wantClients)
		}
		return err
	}

	wantError(t, check(1, "10.0.0.1,@lab,*.org,fd00::/64"), "refused: @lab and app")
	wantError(t, check(1, "10.0.0.1,@lab,*.org,fd00::/64"), "refused: @lab and app")
	if risks := surveyNames(t.Context(), c, a.dir); len(risks) != 1 || risks[0].Code != agents.FailoverRisk {
		t.Errorf("risks: %v", risks)
	}

	answers["lab"] = "lab (c1,,)\n"
	wantError(t, check(2, "10.0.0.1,@lab,*.org,fd00::/64"), "refused: app") // the kernel must forget its refusals
	answers["app"] = "10.0.0.7 STREAM app.example.org\n10.0.0.7 DGRAM\nfd01::7 STREAM\n"
	must(t, check(3, "10.0.0.1,app.example.org,@lab,*.org,fd00::/64"))
	if risks := surveyNames(t.Context(), c, a.dir); len(risks) != 0 {
		t.Errorf("risks: %v", risks)
	}

	delete(answers, "app")
	must(t, check(3, "10.0.0.1,app.example.org,@lab,*.org,fd00::/64"))
	write(t, a.path(exportTable), "") // as before a start
	wantError(t, check(4, "10.0.0.1,@lab,*.org,fd00::/64,10.0.0.7,fd01::7"), "last known addresses")
}

func TestExportsAreComparedPerClient(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	known := hosts{"app": {Canonical: "App.example.org", Addresses: []string{"10.0.0.7"}}}
	for _, c := range []struct{ planned, active, want string }{
		{"app,fd00:0::1,10.0.0.0/24,*,@lab", "app.example.org fd00::1 10.0.0.0/24 * @lab", ""},
		{"app", "10.0.0.7", ""}, // another directory has that address
		{"10.0.0.7", "app.example.org", ""},
		{"10.0.0.1,app", "10.0.0.1", "ignored the client app"},
		{"10.0.0.1,fd00::/64", "10.0.0.1", "ignored the client fd00::/64"},
		{"*,*.org", "*", "ignored the client *.org"},
		{"10.0.0.1", "10.0.0.1 10.0.0.2", "local configuration to 10.0.0.2"},
	} {
		planned := []config.Export{{Directory: dir, Clients: strings.Split(c.planned, ",")}}
		err := compareExports(planned, exports.Parse(dir+" "+c.active), []string{dir}, known)
		if c.want == "" {
			must(t, err)
		} else {
			wantError(t, err, c.want)
		}
	}
}
