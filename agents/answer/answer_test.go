package answer

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/config"
	"haven/test/support/machine"
)

func TestAnswer(t *testing.T) {
	taken, err := net.Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	_, number, _ := net.SplitHostPort(taken.Addr().String())
	address := "127.0.0.1:" + number
	a := &Agent{}
	c := &agents.Call{Group: "web", Resource: config.Resource{Name: "answer", Agent: "answer", Args: []string{number}}}
	is := func(what string, r agents.Report, want agents.Outcome) {
		t.Helper()
		if r.Outcome != want {
			t.Fatalf("%s: %s %s, want %s", what, r.Outcome, r.Reason, want)
		}
	}
	is("a probe before", a.Monitor(t.Context(), c), agents.Undetectable)
	if r := a.Start(t.Context(), c); r.Outcome != agents.Failed || !strings.Contains(r.Reason, "address already in use") {
		t.Errorf("a start with the port taken: %v", r)
	}
	taken.Close()
	is("start", a.Start(t.Context(), c), agents.Running)
	is("start again", a.Start(t.Context(), c), agents.Running)
	is("monitor", a.Monitor(t.Context(), c), agents.Running)

	r, err := http.Get("http://" + address + "/any/path")
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(r.Body)
	r.Body.Close()
	if err != nil || r.StatusCode != http.StatusOK || string(text) != "ok\n" {
		t.Errorf("%d %q %v", r.StatusCode, text, err)
	}
	silent, err := net.Dial("tcp", address) // a probe that only connects
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	is("stop", a.Stop(t.Context(), c), agents.Stopped)
	is("stop again", a.Stop(t.Context(), c), agents.Stopped)
	is("monitor after it", a.Monitor(t.Context(), c), agents.Undetectable)
	if again, err := net.Dial("tcp", address); err == nil {
		again.Close()
		t.Error("the port is still open")
	}
}

// TestIdleClients: a client that connects and sends nothing makes way for a probe, and for the daemon.
func TestIdleClients(t *testing.T) {
	number := fmt.Sprint(machine.FreePort(t))
	a := &Agent{}
	c := &agents.Call{Group: "web", Resource: config.Resource{Name: "answer", Agent: "answer", Args: []string{number}}}
	if r := a.Start(t.Context(), c); r.Outcome != agents.Running {
		t.Fatal(r)
	}
	defer a.Stop(t.Context(), c)
	const more = 100
	closed := make(chan struct{}, maxClients+more)
	for range cap(closed) {
		silent, err := net.Dial("tcp", "127.0.0.1:"+number)
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		go func() {
			_, _ = io.Copy(io.Discard, silent)
			closed <- struct{}{}
		}()
	}
	begun := time.Now()
	r, err := http.Get("http://127.0.0.1:" + number)
	if err != nil {
		t.Fatal(err)
	}
	r.Body.Close()
	for range more {
		<-closed
	}
	if took := time.Since(begun); took > 4*time.Second {
		t.Errorf("it took %v: they were closed for their silence, and not for their number", took)
	}
}

func TestCheck(t *testing.T) {
	for _, r := range []config.Resource{{Args: []string{"61000"}}, {Params: map[string]string{"port": "80"}}} {
		if err := (&Agent{}).Check(r); err != nil {
			t.Errorf("%v: %v", r, err)
		}
	}
	for _, r := range []config.Resource{{}, {Args: []string{"0"}}, {Args: []string{"65536"}}, {Args: []string{"http"}}, {Args: []string{"1", "2"}},
		{Args: []string{"1"}, Params: map[string]string{"port": "2"}}, {Params: map[string]string{"prot": "80"}}} {
		if err := (&Agent{}).Check(r); err == nil {
			t.Errorf("%v is taken", r)
		}
	}
}

func TestPositionInGroup(t *testing.T) {
	g := &config.Group{Resources: []config.Resource{{Name: "answer"}, {Name: "nginx"}, {Name: "answer"}}}
	if warnings := agentstest.Warnings(t, &Agent{}, nil, g, 0); len(warnings) != 1 || !strings.Contains(warnings[0], "last in the line") {
		t.Errorf("%q", warnings)
	}
	if warnings := agentstest.Warnings(t, &Agent{}, nil, g, 2); warnings != nil {
		t.Errorf("%q", warnings)
	}
}
