package server_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/controltest"
	"haven/control/health"
	"haven/control/server"
	"haven/problem"
)

func healthy() api.Status {
	return api.Status{Cluster: "office", Node: "n1", Coordinator: "n1", Term: 3, Index: 40, Quorum: true,
		Nodes: []api.NodeStatus{{Name: "n1", State: "online", Voter: true}, {Name: "n2", State: "online", Voter: true}},
		Groups: []api.GroupStatus{{Name: "web", State: "running", Owner: "n1", Wanted: true, Grant: 12,
			Resources: []api.ResourceStatus{{Name: "10.0.0.100", Agent: "IPaddr2", Node: "n1", State: "running"}}}}}
}

func dial(t *testing.T, socket string) *control.Client {
	t.Helper()
	c := control.Dial(socket)
	t.Cleanup(c.Close)
	return c
}

// wantError checks an *control.Error.
func wantError(t *testing.T, err error, code int, text string) {
	t.Helper()
	var e *control.Error
	if !errors.As(err, &e) {
		t.Fatalf("the error is %v (%T), want code %d", err, err, code)
	}
	if e.Code != api.Code(code) || !strings.Contains(e.Text, text) {
		t.Errorf("the error is %d %q, want %d with %q", e.Code, e.Text, code, text)
	}
}

func TestStatus(t *testing.T) {
	d := controltest.New(healthy())
	link := health.Link{Peer: "n2", Up: true, RTT: 210 * time.Microsecond, Local: "10.0.0.1", Remote: "10.0.0.2"}
	d.LinksFunc = func() []health.Link { return []health.Link{link} }
	r, err := dial(t, controltest.Serve(t, d, server.NewJournal(10))).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	want := healthy()
	want.Timestamp = controltest.Now.UnixMilli()
	if !reflect.DeepEqual(r.Status, want) {
		t.Errorf("status changed in transit: %+v", r.Status)
	}
	if r.Timestamp != controltest.Now.UnixMilli() || len(r.Links) != 1 || r.Links[0] != link || r.Health.Level != problem.OK {
		t.Errorf("report is %+v", r)
	}
}

func TestRequestCarriesWhoAsks(t *testing.T) {
	d := controltest.New(healthy())
	got := make(chan api.Request, 1)
	d.RequestFunc = func(_ context.Context, req api.Request) (api.RequestResult, error) {
		got <- req
		return api.RequestResult{Code: 113, Text: "nowhere"}, nil
	}
	c := dial(t, controltest.Serve(t, d, server.NewJournal(10)))
	r, err := c.Request(t.Context(), api.Request{Verb: api.RequestMove, Group: "web", By: "somebody else", Config: &config.Cluster{}})
	if err != nil || r.Code != 113 || r.Text != "nowhere" {
		t.Fatalf("answer %+v, %v", r, err)
	}
	req := <-got
	if os.Geteuid() == 0 && !strings.HasSuffix(req.By, "root") || req.By == "" || strings.Contains(req.By, "somebody") {
		t.Errorf("By is %q", req.By)
	}
	if req.ID == "" || req.Config != nil {
		t.Errorf("the daemon got %+v", req)
	}
}

func TestRequestErrors(t *testing.T) {
	d := controltest.New(healthy())
	c := dial(t, controltest.Serve(t, d, server.NewJournal(10)))
	for _, verb := range []api.Verb{"", "explode", api.RequestConfig} {
		_, err := c.Request(t.Context(), api.Request{Verb: verb})
		wantError(t, err, 64, "unknown command")
	}
	for _, x := range []struct {
		err  error
		code int
		text string
	}{
		{errors.New("the disk is full"), 1, "the disk is full"},
		{fmt.Errorf("order: %w", &control.Error{Code: 114, Text: "no coordinator"}), 114, "no coordinator"},
		{fmt.Errorf("order: %w", context.DeadlineExceeded), 124, "order stop web: no response within 30s; the command may still take effect"},
	} {
		d.RequestFunc = func(ctx context.Context, _ api.Request) (api.RequestResult, error) {
			if _, ok := ctx.Deadline(); !ok {
				t.Error("a request has no deadline")
			}
			return api.RequestResult{}, x.err
		}
		_, err := c.Request(t.Context(), api.Request{Verb: api.RequestStop, Group: "web"})
		wantError(t, err, x.code, x.text)
	}
}

// A file of up to the maximum size reaches the daemon unchanged, with the sender's name.
func TestApply(t *testing.T) {
	d := controltest.New(healthy())
	var got control.ApplyRequest
	d.ApplyFunc = func(_ context.Context, by string, a control.ApplyRequest) (control.Applied, error) {
		got = a
		return control.Applied{Text: "by " + by, Changes: []api.Transition{{Group: "web", What: "stop"}}, Changed: true,
			Diff: []config.Change{{What: "deadtime"}}, Errors: problem.List{{Headline: "none"}}}, nil
	}
	c := dial(t, controltest.Serve(t, d, server.NewJournal(10)))
	a := control.ApplyRequest{File: "haven.toml", Text: strings.Repeat("\t# \"ü\"\n", config.MaxFileSize/9), DryRun: true, Base: "1af8"}
	r, err := c.Apply(t.Context(), a)
	if err != nil || got != a {
		t.Fatalf("%v; %d bytes of %d arrived", err, len(got.Text), len(a.Text))
	}
	if !strings.HasPrefix(r.Text, "by ") || r.Text == "by " || !r.Changed || len(r.Changes) != 1 || len(r.Diff) != 1 || len(r.Errors) != 1 {
		t.Errorf("the answer is %+v", r)
	}
	_, err = c.Apply(t.Context(), control.ApplyRequest{Text: strings.Repeat("x", 3*config.MaxFileSize)})
	wantError(t, err, 64, "too large")
	d.ApplyFunc = func(ctx context.Context, _ string, _ control.ApplyRequest) (control.Applied, error) {
		return control.Applied{}, fmt.Errorf("apply: %w", context.DeadlineExceeded)
	}
	_, err = c.Apply(t.Context(), control.ApplyRequest{File: "haven.toml"})
	wantError(t, err, 124, "apply haven.toml: no response within 30s")
	_, err = control.Dial(filepath.Join(t.TempDir(), "none")).Apply(t.Context(), a)
	wantError(t, err, 102, "cannot connect to havend")
}

func TestReload(t *testing.T) {
	d := controltest.New(healthy())
	d.ReloadFunc = func(_ context.Context, by string, _ bool) (control.Reloaded, error) {
		return control.Reloaded{Text: "asked by " + by}, nil
	}
	r, err := dial(t, controltest.Serve(t, d, server.NewJournal(10))).Reload(t.Context(), false)
	if err != nil || !strings.HasPrefix(r.Text, "asked by ") || r.Text == "asked by unknown" {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestAgentNamesWithSlashes(t *testing.T) {
	d := controltest.New(healthy())
	d.AgentFunc = func(_ context.Context, name string) (control.AgentInfo, error) {
		if name == "nosuch" {
			return control.AgentInfo{}, control.NotFound("there is no agent nosuch")
		}
		return control.AgentInfo{Name: name}, nil
	}
	d.TestAgentFunc = func(_ context.Context, name string, call control.AgentCall) (control.AgentRun, error) {
		return control.AgentRun{Outcome: api.Running, Output: fmt.Sprint(name, call)}, nil
	}
	c := dial(t, controltest.Serve(t, d, server.NewJournal(10)))
	for _, name := range []string{"IPaddr2", "ocf:heartbeat:mysql", "10.0.0.3/24/eth0", "fe80::1/64", "a b%2F?x#y"} {
		if info, err := c.Agent(t.Context(), name); err != nil || info.Name != name {
			t.Errorf("Agent(%q) = %+v, %v", name, info, err)
		}
		run, err := c.TestAgent(t.Context(), name, control.AgentCall{Action: api.Probe, Args: []string{"x"}})
		if err != nil || run.Output != fmt.Sprint(name, control.AgentCall{Action: api.Probe, Args: []string{"x"}}) {
			t.Errorf("TestAgent(%q) = %+v, %v", name, run, err)
		}
	}
	_, err := c.Agent(t.Context(), "nosuch")
	wantError(t, err, 105, "there is no agent nosuch")
	_, err = c.TestAgent(t.Context(), "IPaddr2", control.AgentCall{Action: "explode"})
	wantError(t, err, 64, "probe, start, stop, monitor or conformance")
}

func TestHistory(t *testing.T) {
	j := server.NewJournal(10)
	for i, group := range []string{"web", "nfs", "web", ""} {
		j.Append(api.Notice{Group: group, Text: fmt.Sprint(i)})
	}
	c := dial(t, controltest.Serve(t, controltest.New(healthy()), j))
	for _, x := range []struct {
		group string
		limit int
		want  string
	}{{"", 0, "0123"}, {"web", 0, "02"}, {"web", 1, "2"}, {"", 2, "23"}, {"none", 0, ""}} {
		records, err := c.History(t.Context(), x.group, x.limit)
		var got strings.Builder
		for _, r := range records {
			got.WriteString(r.Text)
		}
		if err != nil || got.String() != x.want || records == nil {
			t.Errorf("History(%q, %d) = %v, %v; want %q", x.group, x.limit, records, err, x.want)
		}
	}
}

func TestBadRequests(t *testing.T) {
	socket := controltest.Serve(t, controltest.New(healthy()), server.NewJournal(10))
	client := &http.Client{Transport: &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", socket)
	}}}
	defer client.CloseIdleConnections()
	for _, x := range []struct {
		method, path, body string
		status             int
	}{
		{"GET", "/nosuch", "", 404},
		{"GET", "/v1/nosuch", "", 404},
		{"GET", "/v1/orders", "", 404},
		{"POST", "/v1/orders", "no JSON", 400},
		{"POST", "/v1/orders", `{"verb":"stop","grup":"web"}`, 400},
		{"POST", "/v1/orders", `{"verb":"` + strings.Repeat("x", 2<<20) + `"}`, 400},
		{"GET", "/v1/history?limit=x", "", 400},
		{"GET", "/v1/events?after=-1", "", 400},
	} {
		request, _ := http.NewRequestWithContext(t.Context(), x.method, "http://haven"+x.path, strings.NewReader(x.body))
		response, err := client.Do(request)
		if err != nil {
			t.Errorf("%s %s: %v", x.method, x.path, err)
			continue
		}
		b, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != x.status || !strings.HasPrefix(string(b), `{"code":64,"text":"`) {
			t.Errorf("%s %s: %s %s", x.method, x.path, response.Status, b)
		}
	}
}

func TestWatchSendsEveryStateThatLasts(t *testing.T) {
	s := healthy()
	d := controltest.New(s)
	c := dial(t, controltest.Serve(t, d, server.NewJournal(10)))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	want := uint64(40)
	for r, err := range c.Watch(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		if r.Index != want {
			t.Fatalf("got index %d, want %d", r.Index, want)
		}
		if want == 45 {
			break
		}
		want++
		s.Index = want
		d.Set(s)
	}
}

func TestEventsFollow(t *testing.T) {
	j := server.NewJournal(10)
	j.Append(api.Notice{Text: "1"})
	c := dial(t, controltest.Serve(t, controltest.New(healthy()), j))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	want := uint64(1)
	for r, err := range c.Events(ctx, 0) {
		if err != nil {
			t.Fatal(err)
		}
		if r.Seq != want || r.Text != fmt.Sprint(want) {
			t.Fatalf("got %+v, want %d", r, want)
		}
		if want == 5 {
			break
		}
		want++
		j.Append(api.Notice{Text: fmt.Sprint(want)})
	}
	for r, err := range c.Events(ctx, 4) {
		if err != nil || r.Seq != 5 {
			t.Fatalf("after 4: %+v, %v", r, err)
		}
		break
	}
}

// A stalled reader must block neither the journal nor another reader.
func TestSlowReaderHoldsUpNobody(t *testing.T) {
	j := server.NewJournal(50)
	socket := controltest.Serve(t, controltest.New(healthy()), j)
	slow, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	fmt.Fprintf(slow, "GET /v1/events HTTP/1.1\r\nHost: haven\r\n\r\n")
	if line, err := bufio.NewReader(io.LimitReader(slow, 64)).ReadString('\n'); err != nil || !strings.Contains(line, "200") {
		t.Fatalf("the slow reader is answered %q, %v", line, err)
	}
	text := strings.Repeat("x", 8<<10)
	for range 1000 { // far more than a socket's buffer
		j.Append(api.Notice{Text: text})
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for r, err := range dial(t, socket).Events(ctx, 999) {
		if err != nil || r.Seq != 1000 {
			t.Fatalf("the other reader: %v, %v", r.Seq, err)
		}
		break
	}
	// When the slow reader resumes, it gets either EOF or a notice of missed records.
	slow.SetReadDeadline(time.Now().Add(20 * time.Second))
	b := bufio.NewReader(slow)
	for missed := false; !missed; {
		line, err := b.ReadString('\n')
		missed = errors.Is(err, io.EOF) || strings.Contains(line, `"kind":"missed"`)
		if err != nil && !missed {
			t.Fatalf("the slow reader: %v", err)
		}
	}
}

func TestStreamsEndWithTheServer(t *testing.T) {
	dir, err := os.MkdirTemp("", "haven")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	l, err := server.Listen(filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	d := controltest.New(healthy())
	stop := controltest.ServeOn(t, l, d, server.NewJournal(1))
	first := true
	for _, err := range dial(t, l.Addr().String()).Watch(t.Context()) {
		if first {
			first = false
			go stop()
			continue
		}
		wantError(t, err, 102, "")
	}
	stop()
	if _, err := os.Stat(l.Addr().String()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the socket is still there: %v", err)
	}
}

func TestClientErrors(t *testing.T) {
	dir := t.TempDir()
	_, err := dial(t, filepath.Join(dir, "none")).Status(t.Context())
	wantError(t, err, 102, "cannot connect to havend at "+dir)
	wantError(t, err, 102, "systemctl status havend")

	if os.Geteuid() == 0 {
		t.Log("root may open every socket: the missing permission is not tested")
	} else {
		socket := controltest.Serve(t, controltest.New(healthy()), server.NewJournal(1))
		if err := errors.Join(os.Chmod(socket, 0), os.Chmod(control.ReaderSocket(socket), 0)); err != nil {
			t.Fatal(err)
		}
		_, err = dial(t, socket).Status(t.Context())
		wantError(t, err, 77, "permission denied")
	}

	// A hung daemon: the connection succeeds, but no answer comes.
	hung, err := net.Listen("unix", filepath.Join(dir, "hung"))
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = dial(t, hung.Addr().String()).Status(ctx)
	wantError(t, err, 124, "did not respond in time")
	for _, err := range dial(t, hung.Addr().String()).Watch(ctx) {
		wantError(t, err, 124, "did not respond in time")
	}
}

// droppingListener closes new connections at once, as many as broken specifies.
type droppingListener struct {
	net.Listener
	broken atomic.Int32
}

func (l *droppingListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || l.broken.Add(-1) < 0 {
			return conn, err
		}
		conn.Close()
	}
}

// The client retries when a busy daemon drops the connection. If that keeps failing, it
// reports the machine as busy, not the daemon as stopped.
func TestDroppedConnectionIsRetried(t *testing.T) {
	dir, err := os.MkdirTemp("", "haven")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	l, err := server.Listen(filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	d := controltest.New(healthy())
	d.RequestFunc = func(context.Context, api.Request) (api.RequestResult, error) { return api.RequestResult{}, nil }
	broken := &droppingListener{Listener: l}
	controltest.ServeOn(t, broken, d, server.NewJournal(1))
	socket := l.Addr().String()
	broken.broken.Store(1)
	if _, err := dial(t, socket).Status(t.Context()); err != nil {
		t.Errorf("status: %v", err)
	}
	broken.broken.Store(1)
	if _, err := dial(t, socket).Request(t.Context(), api.Request{Verb: api.RequestStop, Group: "web"}); err != nil {
		t.Errorf("order: %v", err)
	}
	broken.broken.Store(100)
	_, err = dial(t, socket).Status(t.Context())
	wantError(t, err, 75, "this machine is overloaded")
}

// The client resumes a stream that a running daemon has dropped.
func TestStreamGoesOn(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	seq := 0
	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if after := r.FormValue("after"); after != strconv.Itoa(seq) {
			t.Errorf("asked after %s, not %d", after, seq)
		}
		seq++
		fmt.Fprintf(w, "data: {\"seq\":%d}\n\n", seq)
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	})}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	var last uint64
	for r, err := range dial(t, l.Addr().String()).Events(t.Context(), 0) {
		if last++; err != nil || r.Seq != last {
			t.Fatalf("record %d: %+v, %v", last, r, err)
		}
		if last == 3 {
			break
		}
	}
}

func newWaiter(t *testing.T, client *control.Client) *control.Waiter {
	t.Helper()
	w, err := client.NewWaiter(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func waitFor(ctx context.Context, w *control.Waiter, req api.Request, accepted api.RequestResult) (api.RequestResult, error) {
	results, err := w.Wait(ctx, []api.Request{req}, []api.RequestResult{accepted}, func(string) {})
	if err != nil {
		return api.RequestResult{}, err
	}
	return results[0], nil
}

func TestWait(t *testing.T) {
	s := healthy()
	s.Groups[0].State, s.Groups[0].Wanted = "stopping", false
	d := controltest.New(s)
	client := dial(t, controltest.Serve(t, d, server.NewJournal(1)))
	request, accepted := api.Request{Verb: api.RequestStop, Group: "web"}, api.RequestResult{Index: 40, Text: "web is to stop"}

	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	r, err := waitFor(short, newWaiter(t, client), request, accepted)
	if err != nil || r.Code != 124 || r.Text != "web is stopping on n1" || r.Index != 40 {
		t.Errorf("after a timeout: %+v, %v", r, err)
	}

	long, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	waiter := newWaiter(t, client)
	s = healthy()
	s.Groups[0].State, s.Groups[0].Wanted = "stopped", false
	d.Set(s)
	r, err = waitFor(long, waiter, request, accepted)
	if err != nil || r.Code != 0 || r.Text != "web is stopped" || r.Index != 40 {
		t.Errorf("%+v, %v", r, err)
	}
}
