package page

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/control/server"
)

func TestPublicPageHasCausesButNoOutput(t *testing.T) {
	s := badNight()
	s.directors = databases().directors
	s.Checks[0].Output = "CANARY"
	s.directors[0].Services[0].Servers[1].Output = "CANARY"
	j := s.journal
	j.Append(api.Notice{Timestamp: ago(0), Kind: api.NoticeFailed, Group: "db", Resource: "mariadb", Text: "db/mariadb: exit code 9", Output: "CANARY"})
	j.Append(api.Notice{Timestamp: ago(0), Kind: api.NoticeCheck, Text: "check sql fails: timed out", Output: "CANARY"})
	j.Append(api.Notice{Timestamp: ago(0), Kind: api.NoticeRequest, Node: "n2", Text: "n2: standby"})
	shown := get(t, Public(s.source(), http.NotFoundHandler(), func() []string { return nil }), "?all")
	for text, want := range map[string]bool{
		"CANARY": false, "no space left": false, "exit code 1": true, "connection refused": true, "exit code 9": true,
		"db is DOWN": true, "haven resource cleanup db": true, "db/mariadb: start failed on n1": true,
		"web is failing over from n2 to n1": true, "check sql fails: timed out": true, "n2: standby": true, "1 of 2 servers down": true,
	} {
		if strings.Contains(shown.Body.String(), text) != want {
			t.Errorf("the page has %q: %v", text, !want)
		}
	}
}

func TestPublicRoutesAndNames(t *testing.T) {
	s := badNight()
	s.journal.Append(api.Notice{Timestamp: ago(0), Kind: api.NoticeCheck, Text: "check sql fails", Output: "CANARY"})
	queries := server.New(server.Options{Daemon: s.daemon(), Journal: s.journal}).PublicAPI()
	site := Public(s.source(), queries, func() []string { return []string{"n1", "ha.example.org"} })
	for request, want := range map[string]int{
		"GET n1/": 200, "GET HA.example.org:9695/": 200, "GET 10.0.0.11/v1/status": 200, "GET ha.example.org/v1/history": 200,
		"GET [::1]:9695/v1/checks": 200, "GET n1/v1/links": 200, "GET n1/v1/directors": 200, "GET n1/v1/history?limit=x": 400,
		"GET example.org/": 421, "GET n1.example.org/v1/status": 421, "GET ha.example.org.example.net/v1/history": 421,
		"POST n1/": 405, "POST n1/v1/orders": 405, "GET n1/v1/config": 404, "GET n1/v1/events": 404, "GET n1/v1/what-if": 404, "GET n1/metrics": 404,
	} {
		method, url, _ := strings.Cut(request, " ")
		shown := httptest.NewRecorder()
		site.ServeHTTP(shown, httptest.NewRequest(method, "http://"+url, nil))
		if body := shown.Body.String(); shown.Code != want || strings.Contains(body, "CANARY") {
			t.Errorf("%s: %d, want %d: %s", request, shown.Code, want, body)
		}
	}
}
