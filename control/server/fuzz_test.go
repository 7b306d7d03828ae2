package server

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/control"
)

// acceptingDaemon is a daemon that accepts every request.
type acceptingDaemon struct{ Daemon }

func (acceptingDaemon) Request(context.Context, api.Request) (api.RequestResult, error) {
	return api.RequestResult{Text: "done"}, nil
}

func (acceptingDaemon) TestAgent(context.Context, string, control.AgentCall) (control.AgentRun, error) {
	return control.AgentRun{Outcome: api.Running}, nil
}

// Whatever is sent, the answer is JSON: a result, or an Error with a code and a text.
func FuzzRequest(f *testing.F) {
	f.Add("POST", "/v1/orders", `{"verb":"move","group":"web","node":"n2"}`)
	f.Add("POST", "/v1/orders", `{"verb":"explode"}`)
	f.Add("POST", "/v1/orders", `{"verb":"drain","server":"10.0.0.21:80","director":"www"}`)
	f.Add("POST", "/v1/orders", `{"verb":"config","config":{}}`)
	f.Add("POST", "/v1/agents/10.0.0.3%2F24/test", `{"action":"probe","args":["x"],"params":{"a":"b"}}`)
	f.Add("GET", "/v1/history?group=web&limit=2", "")
	f.Add("GET", "/v1/history?limit=-1", "")
	f.Add("GET", "/v2", "")
	journal := NewJournal(3)
	journal.Append(api.Notice{Group: "web", Text: "started"})
	s := New(Options{Daemon: acceptingDaemon{}, Journal: journal})
	f.Fuzz(func(t *testing.T, method, path, body string) {
		served := strings.HasPrefix(path, "/v1/orders") || strings.HasPrefix(path, "/v1/history") ||
			strings.HasPrefix(path, "/v1/agents/") && strings.HasSuffix(path, "/test")
		if !served && strings.HasPrefix(path, "/v1/") {
			t.Skip("the fake daemon does not implement this path")
		}
		r, err := http.NewRequestWithContext(t.Context(), method, "http://haven"+path, strings.NewReader(body))
		if err != nil || !strings.HasPrefix(path, "/") {
			t.Skip("not a request")
		}
		r.RequestURI = r.URL.RequestURI()
		w := httptest.NewRecorder()
		s.mux.ServeHTTP(w, r)
		if w.Code >= 300 && w.Code < 400 {
			return // a redirect to the clean form of the path
		}
		var e control.Error
		if !json.Valid(w.Body.Bytes()) {
			t.Fatalf("%d, not JSON: %q", w.Code, w.Body)
		}
		if w.Code != http.StatusOK && (json.Unmarshal(w.Body.Bytes(), &e) != nil || e.Code == 0 || e.Text == "") {
			t.Fatalf("%d without code and text: %q", w.Code, w.Body)
		}
	})
}
