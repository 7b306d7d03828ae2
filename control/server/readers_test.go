package server_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

// request sends a request on a connection of its own, which stays open until the test ends.
func request(t *testing.T, socket, route string) (*http.Response, error) {
	t.Helper()
	c, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	fmt.Fprintf(c, "%s HTTP/1.1\r\nHost: haven\r\n\r\n", route)
	return http.ReadResponse(bufio.NewReader(c), nil)
}

// The routes are taken from the source, so a new one is tried too.
func TestReadersOnlyLook(t *testing.T) {
	allowed := []string{"GET /v1/status/watch", "GET /v1/events", "GET /v1/what-if"}
	d := controltest.New(healthy())
	d.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		if req.Verb != api.RequestWhatIf {
			t.Errorf("a reader has ordered %+v", req)
		}
		return api.RequestResult{}, nil
	}
	socket := control.ReaderSocket(controltest.Serve(t, d, server.NewJournal(1)))
	files, _ := filepath.Glob("*.go")
	routes := []string{"GET /", "POST /v1/status", "GET /v1/status/../config"}
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`"([A-Z]+ /[^" ]*)"`).FindAllStringSubmatch(string(source), -1) {
			routes = append(routes, m[1])
		}
	}
	if !slices.Contains(routes, "POST /v1/orders") || !slices.Contains(routes, "GET /v1/config") {
		t.Fatalf("the routes were not found: %v", routes)
	}
	for _, route := range routes {
		response, err := request(t, socket, route)
		if err != nil {
			t.Fatal(route, err)
		}
		if code := response.StatusCode; (code == http.StatusForbidden || code/100 == 3) == slices.Contains(allowed, route) {
			t.Errorf("%s: %s", route, response.Status)
		}
	}
	_, err := dial(t, socket).Request(t.Context(), api.Request{Verb: api.RequestStop, Group: "web"})
	wantError(t, err, 77, "run this as root")
}

func TestReadersGetCausesButNoOutput(t *testing.T) {
	s := healthy()
	s.Checks = []api.CheckStatus{{Name: "sql", Node: "n1", State: api.CheckFailed, Reason: "exit code 1", Output: "CANARY"}}
	d, j := controltest.New(s), server.NewJournal(10)
	j.Append(api.Notice{Kind: api.NoticeCheck, Text: "check sql is failing: exit code 1", Output: "CANARY"})
	root := controltest.Serve(t, d, j)
	for socket, sees := range map[string]bool{root: true, control.ReaderSocket(root): false} {
		for _, path := range []string{"status", "checks", "history", "status/watch", "events"} {
			response, err := request(t, socket, "GET /v1/"+path)
			if err != nil {
				t.Fatal(path, err)
			}
			line := ""
			for lines := bufio.NewReader(response.Body); err == nil && !strings.Contains(line, "sql"); {
				line, err = lines.ReadString('\n')
			}
			if err != nil || strings.Contains(line, "CANARY") != sees || !strings.Contains(line, "exit code 1") {
				t.Errorf("%s at %s: %v: %s", path, socket, err, line)
			}
		}
	}
}

func TestReaderCannotKeepRootOut(t *testing.T) {
	socket := controltest.Serve(t, controltest.New(healthy()), server.NewJournal(1))
	for i := range 100 {
		response, err := request(t, control.ReaderSocket(socket), "GET /v1/status/watch")
		if (err == nil) != (i < 16) {
			t.Fatalf("connection %d: %v", i+1, err)
		} else if err == nil {
			go func() { _, _ = io.Copy(io.Discard, response.Body) }()
		}
	}
	if _, err := dial(t, socket).Status(t.Context()); err != nil {
		t.Error(err)
	}
}
