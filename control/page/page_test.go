package page

import (
	"crypto/sha256"
	"encoding/base64"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

func (s *story) source() Source {
	d, now := s.daemon(), func() time.Time { return controltest.Now }
	server := server.New(server.Options{Daemon: d, Journal: s.journal, Now: now})
	return Source{Report: server.Report, History: server.History, Directors: d.Directors, Now: now}
}

func get(t *testing.T, h http.Handler, query string) *httptest.ResponseRecorder {
	t.Helper()
	shown := httptest.NewRecorder()
	h.ServeHTTP(shown, httptest.NewRequest("GET", "http://localhost/"+query, nil))
	if page := shown.Body.String(); shown.Code != 200 || !strings.HasSuffix(strings.TrimSpace(page), "</html>") || strings.Contains(page, "%!") {
		t.Fatalf("%d %s", shown.Code, page)
	}
	return shown
}

// text returns the words of a page, with one space between them.
func (s *story) text(t *testing.T, query string) string {
	t.Helper()
	_, body, _ := strings.Cut(get(t, New(s.source()), query).Body.String(), "<body>")
	body, _, _ = strings.Cut(body, "<script>")
	return html.UnescapeString(strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(body, " ")), " "))
}

func TestPage(t *testing.T) {
	s := office()
	s.cutN2(ago(time.Minute), "db", "mariadb", "<script>alert(1)</script>")
	shown := get(t, New(s.source()), "?all=<script>")
	page := shown.Body.String()
	for want, has := range map[string]bool{
		"<title>CRIT: office</title>": true, "<h1>db is DOWN": true, `http-equiv="refresh"`: true, "&lt;script&gt;": true,
		"<script>alert": false, "style=": false, // the policy would refuse it
	} {
		if strings.Contains(page, want) != has {
			t.Errorf("the page has %q: %v", want, !has)
		}
	}
	for _, tag := range []string{"style", "script"} {
		inline := regexp.MustCompile(`(?s)<` + tag + `>(.*)</` + tag + `>`).FindStringSubmatch(page)[1]
		sum := sha256.Sum256([]byte(inline))
		only := tag + "-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "';"
		if policy := shown.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || !strings.Contains(policy, only) {
			t.Errorf("the policy does not fit the page's %s: %s", tag, policy)
		}
	}
	page = get(t, New(s.source()), "?still&all").Body.String()
	if strings.Contains(page, `http-equiv="refresh"`) || !strings.Contains(page, `href="?still">Show less`) ||
		!strings.Contains(page, `href="?all">Resume`) {
		t.Error("a paused page refreshes, or its links forget a choice")
	}
}

func TestWhatThePageSays(t *testing.T) {
	for name, c := range map[string]struct {
		story *story
		wants []string
	}{
		"healthy": {goodDay(), []string{
			"OK 2 nodes and 1 witness online, 5 groups running", "web running on n2 ready 10.0.0.100 running nginx running",
			"starting web on n2: moved to n2 manually (263ms downtime)", "w1 witness online 3ms"}},
		"in trouble": {badNight(), []string{
			"no space left on device fix: haven resource cleanup db", "db DOWN 10.0.0.101 stopped mariadb stopped mariadb failed once",
			"web is failing over from n2 to n1: no heartbeat from n2 for 2s (2.1s downtime)",
			"test stopped by an operator", "undo: haven resource start test", "link 0 down"}},
		"databases": {databases(), []string{
			"PostgreSQL 15, synchronous primary running 10.0.0.110 running replica, in sync, lag < 1s", "replica, in sync, 3s behind",
			"NO REPLICA IN SYNC; only n1 has the newest writes", "backup of diverged data: /var/lib/mysql.aside",
			"10.0.0.22:80 down connect: connection refused"}},
		"cut off": {cutOff(), []string{
			"CRIT n1 is without quorum", "n1 lost quorum", "n2 last seen online"}},
		"no groups": {newStory(), []string{"No groups are configured."}},
	} {
		text := c.story.text(t, "")
		for _, want := range c.wants {
			if !strings.Contains(text, want) {
				t.Errorf("%s: the page does not say %q:\n%s", name, want, text)
			}
		}
		if word := regexp.MustCompile(`\b(coordinator|term|grant(ed)?|holds?|lineage)\b`).FindString(text); word != "" {
			t.Errorf("%s: the page says %q", name, word)
		}
	}
}

// Neither a node without quorum nor a group that nobody monitors is a ground for a claim.
func TestPageClaimsNoMoreThanItKnows(t *testing.T) {
	s := cutOff()
	s.place("web", "")
	if r := newView(s.source(), parseOptions(nil)).Rows.Shown[0]; r.Words != "unknown" || len(r.Nowhere.Shown) > 0 {
		t.Errorf("without quorum: %q, %v", r.Words, r.Nowhere.Shown)
	}
	for name, maintain := range map[string]func(*story){
		"cluster": func(s *story) { s.Maintenance = true },
		"node":    func(s *story) { s.Nodes[0].Maintenance = true },
		"group":   func(s *story) { s.group("web").Maintenance = true },
	} {
		s := office()
		maintain(s)
		r := newView(s.source(), parseOptions(nil)).Rows.Shown[0]
		if r.Words != "running on n1, in maintenance" || r.Tone == good || r.Cells[0].Resources.Shown[0].Tone == good {
			t.Errorf("maintenance of the %s: %q is %s, with %v", name, r.Words, r.Tone, r.Cells[0].Resources.Shown)
		}
	}
}

func TestResolvedIsSaidOnce(t *testing.T) {
	s := goodDay()
	s.tell(api.Notice{Timestamp: ago(time.Minute), Level: api.LevelWarn, Kind: api.NoticeResolved}, "resolved: web is DOWN")
	if text := s.text(t, ""); !strings.Contains(text, "resolved web is DOWN") {
		t.Error(text)
	}
}

func TestLaterOutageIsAnEventOfItsOwn(t *testing.T) {
	s := goodDay()
	s.down(ago(time.Hour), "web")
	s.up(ago(time.Hour), ago(59*time.Minute), "web", "n2")
	if text := s.text(t, ""); !strings.Contains(text, "(263ms downtime)") || !strings.Contains(text, "web is running on n2 after 1m0s of downtime") {
		t.Error(text)
	}
}

func TestDetailsHaveOnlyTheGroupsChecksAndHistory(t *testing.T) {
	details := map[string]string{}
	for _, r := range newView(goodDay().source(), options{}).Rows.Shown {
		for _, c := range r.Details.Checks {
			details[r.Name] += c.Name + " " + c.Node + " " + c.Words + ", "
		}
		for _, e := range r.Details.Events {
			if e.Group != r.Name {
				t.Errorf("the history of %s has %q", r.Name, e.Text)
			}
		}
		if n := len(r.Details.Events); n == 0 || n > maxGroupEvents {
			t.Errorf("the history of %s has %d events", r.Name, n)
		}
	}
	if want := "uplink n1 passing, uplink n2 passing, web/nginx n2 passing, "; details["web"] != want || len(details) != 1 {
		t.Errorf("the checks are %q", details)
	}
}

func TestManyGroups(t *testing.T) {
	s := crowd(1000)
	for i := range 5 {
		s.Groups[2*i].Failures = []api.Failure{{Resource: "haproxy", Node: "n1", Count: 1, Reason: "it has ended"}}
		s.place(s.Groups[900+2*i].Name, "")
	}
	var names []string
	for _, r := range newView(s.source(), options{}).Rows.Shown {
		names = append(names, r.Name)
	}
	if got := strings.Join(names, " "); got != "site1000 site901 site903 site905 site907 site909 site1 site3" {
		t.Errorf("the first groups are %s", got)
	}
	text := s.text(t, "")
	for _, want := range []string{"node n2 is OFFLINE", "5 groups are DOWN", "and 992 more groups 992 running 0 running"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not say %q:\n%s", want, text)
		}
	}
	if size := get(t, New(s.source()), "").Body.Len(); size > 40_000 {
		t.Errorf("the page has %d bytes", size)
	}
	if !strings.Contains(s.text(t, "?all"), "site999 running on n1") {
		t.Error("?all does not show all groups")
	}
}

func TestManyResources(t *testing.T) {
	s := newStory()
	s.add("web", "n1", strings.Fields(strings.Repeat("10.0.0.1 ", 299)+"nginx")...)
	s.Groups[0].Resources[299].State = api.ResourceFailed
	if text := s.text(t, ""); !strings.Contains(text, "nginx failed 10.0.0.1") || !strings.Contains(text, "and 294 more") {
		t.Error(text)
	}
}

// The page is cached, so many readers cost no more than one, whatever they ask for.
func TestPageIsCached(t *testing.T) {
	source, made, now := goodDay().source(), 0, controltest.Now
	report := source.Report
	source.Report, source.Now = func() control.Report { made++; return report() }, func() time.Time { return now }
	h := New(source)
	for _, query := range []string{"", "", "?other=1", "?other"} {
		get(t, h, query)
	}
	now = now.Add(maxAge)
	if get(t, h, ""); made != 2 {
		t.Errorf("the page was made %d times", made)
	}
}

func BenchmarkThousandGroups(b *testing.B) {
	source := crowd(1000).source()
	for b.Loop() {
		New(source).(*handler).render(options{})
	}
}

func TestCommandsAreShownAsCode(t *testing.T) {
	s := office()
	s.tell(api.Notice{Timestamp: ago(time.Minute), Kind: api.NoticeFailure, Group: "web"}, "<web> is blocked until `haven resource cleanup web`")
	page := get(t, New(s.source()), "").Body.String()
	if !strings.Contains(page, "&lt;web&gt; is blocked until <code>haven resource cleanup web</code>") {
		t.Error(page)
	}
}

func TestHistoryCommandQuotesTheGroup(t *testing.T) {
	l := &layout{view: newView(goodDay().source(), options{})}
	l.details("r&d", new(details))
	if html := l.html.String(); !strings.Contains(html, "haven history &#39;r&amp;d&#39;") {
		t.Errorf("the command is not quoted:\n%s", html)
	}
}
