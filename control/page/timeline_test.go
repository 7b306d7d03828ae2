package page

import (
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/control"
)

func TestTimeline(t *testing.T) {
	type notices = []api.Notice
	at := func(wall int64, kind api.NoticeKind, node string) api.Notice {
		return api.Notice{Timestamp: wall, Kind: kind, Group: "web", Node: node}
	}
	after := func(since, wall int64, node string) api.Notice {
		return api.Notice{Timestamp: wall, Kind: api.NoticeUp, Group: "web", Node: node, Since: since}
	}
	all := api.Notice{Timestamp: 62, Since: 50, Kind: api.NoticeOutage}
	many := api.Notice{Timestamp: 52, Since: 48, Kind: api.NoticeUp, Group: "db", Others: "mail web", Node: "n2"}
	stop, start := at(19, "order", ""), at(70, "order", "")
	stopFirst := api.Notice{Timestamp: 19, Kind: api.NoticeOrder, Verb: api.OrderStop, Group: "disk"}
	stop.Verb = api.OrderStop
	for name, c := range map[string]struct {
		notices
		state       api.GroupState
		owner, want string
	}{
		"a restarted daemon": {notices{at(50, "up", "n1")}, "running", "n1", ""},
		"a restart in place": {notices{at(50, "down", "n1"), after(50, 51, "n1")}, "running", "n1", "50 down 51 n1"},
		"it stays down":      {notices{at(50, "down", "n1")}, "failed", "n1", "50 down"},
		"a takeover":         {notices{at(48, "down", "n1"), at(50, "grant", "n2"), after(48, 55, "n2")}, "running", "n2", "48 down 55 n2"},
		"a move":             {notices{at(47, "release", "n1"), at(50, "grant", "n2"), after(48, 55, "n2")}, "running", "n2", "48 down 55 n2"},
		"one of many":        {notices{many}, "running", "n2", "48 down 52 n2"},
		"this node was away": {notices{at(50, "grant", "n2"), at(80, "in", "n1"), at(81, "up", "n2")}, "running", "n2", "50 down 50 n2"},
		"a start that fails": {notices{at(48, "down", "n1"), at(50, "grant", "n2"), at(60, "release", "n2")}, "waiting", "", "48 down"},
		"a slow start":       {notices{at(48, "release", "n1"), at(50, "grant", "n2")}, "starting", "n2", "48 down"},
		"stopped by order":   {notices{stop, at(20, "release", "n1"), at(21, "down", "n1"), all}, "stopped", "", "20 stopped"},
		"started again":      {notices{stop, at(20, "release", "n1"), start, at(71, "grant", "n1")}, "starting", "n1", "20 stopped 70 down"},
		"a clock behind": {notices{stop, at(20, "release", "n1"), at(18, "down", "n1"), start, at(71, "grant", "n1")},
			"running", "n1", "18 stopped 71 n1"},
		"behind in a move": {notices{at(40, "down", "n1"), at(47, "release", "n1"), at(48, "grant", "n2"), after(40, 43, "n2")},
			"running", "n2", "40 down 43 n2"},
		"fails, is stopped":  {notices{at(12, "down", "n1"), stop, start, at(71, "grant", "n1")}, "running", "n1", "12 down 19 stopped 71 n1"},
		"cleaned up in vain": {notices{at(30, "down", "n1"), at(31, "release", "n1"), at(50, "order", ""), start}, "waiting", "", "30 down"},
		"down while away": {notices{at(30, "release", "n1"), at(70, "in", "n1"), at(71, "grant", "n1"), at(72, "up", "n1")},
			"running", "n1", "30 down 71 n1"},
		"back just in time":   {notices{at(30, "release", "n1"), at(71, "grant", "n2"), after(71, 72, "n2")}, "running", "n2", "30 down 71 down 72 n2"},
		"with a prerequisite": {notices{stopFirst, at(20, "release", "n1"), at(71, "grant", "n1")}, "running", "n1", "20 stopped 71 n1"},
		"removed and added":   {notices{at(20, "release", "n1"), at(40, "forget", ""), at(71, "grant", "n1")}, "running", "n1", "20 stopped 71 n1"},
		"a late stop": {notices{at(30, "release", "n1"), at(48, "down", "n1"), at(50, "grant", "n2"), after(48, 55, "n2")},
			"running", "n2", "48 down 55 n2"},
		"a power cut of all":   {notices{at(60, "in", "n1"), at(61, "up", "n1"), all}, "running", "n1", "50 all 61 n1"},
		"seen just before it":  {notices{at(51, "up", "n1"), at(61, "in", "n1"), all, at(63, "up", "n1")}, "running", "n1", "50 all 63 n1"},
		"slower than the rest": {notices{at(61, "in", "n1"), all, at(70, "up", "n1")}, "running", "n1", "50 all 70 n1"},
		"this node came later": {notices{all, at(89, "in", "n1"), at(90, "up", "n1")}, "running", "n1", "50 all 62 n1"},
		"all were shut down":   {notices{at(45, "release", "n1"), all, at(63, "grant", "n1"), at(64, "up", "n1")}, "running", "n1", "45 down 50 all 64 n1"},
		"a silent owner":       {notices{at(50, "grant", "n3")}, "unknown", "n3", "50 down 50 n3 90 unknown"},
	} {
		var records []control.Record
		for _, n := range append(notices{at(10, "grant", "n1"), at(11, "up", "n1")}, c.notices...) {
			n.Timestamp, n.Since = 1000*n.Timestamp, 1000*n.Since // the table has seconds
			records = append(records, control.Record{Notice: n})
		}
		s := api.Status{Node: "n1", Quorum: true, Nodes: []api.NodeStatus{{Name: "n3", SilentSince: 90_000}},
			Groups:    []api.GroupStatus{{Name: "db", After: []string{"disk"}}, {Name: "disk"}},
			OrderedBy: map[string]api.OrderOrigin{"stop web": {Timestamp: 19_000}, "stop disk": {Timestamp: 19_000}}}
		g := api.GroupStatus{Name: "web", After: []string{"db"}, State: c.state, Owner: c.owner, Wanted: c.state != api.GroupStopped}
		got := ""
		for _, p := range timelinesOf(&s, []*api.GroupStatus{&g}, records, 100_000)[0].periods {
			got += fmt.Sprintf("%d %s ", p.from/1000, strings.TrimPrefix(string(p.phase)+p.node, string(running)))
		}
		if want := strings.TrimSpace("10 n1 " + c.want); strings.TrimSpace(got) != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func (s *story) lane(group, span string) *lane {
	rows := newView(s.source(), parseOptions(url.Values{"span": {span}})).Rows.Shown
	return rows[slices.IndexFunc(rows, func(r row) bool { return r.Name == group })].Lane
}

func (l *lane) lengths() (texts []string) {
	for _, x := range l.Labels {
		texts = append(texts, x.Text)
	}
	return texts
}

func TestTimelineIsToScale(t *testing.T) {
	for span, want := range map[string]string{"": "[down 5×, 873 ms]", "24h": "[down 5×, 873 ms]", "1h": "[]"} {
		if got := fmt.Sprint(goodDay().lane("web", span).lengths()); got != want {
			t.Errorf("span %q: the outages are %s, want %s", span, got, want)
		}
	}
	// The last change is 13 minutes old, so the span is an hour.
	for group, want := range map[string]float64{"db": 100 * 13.0 / 60, "web": minMarkWidth} {
		if marks := badNight().lane(group, "").Marks; len(marks) != 1 || math.Abs(marks[0].Width-want) > 0.01 {
			t.Errorf("%s: the outages are %+v, want one of %.2f%%", group, marks, want)
		}
	}
}

func TestLengthText(t *testing.T) {
	for d, want := range map[time.Duration]string{
		310 * time.Millisecond: "310 ms", 2412 * time.Millisecond: "2.4 s", 12 * time.Second: "12 s", time.Minute: "1 min",
		130 * time.Second: "2 min 10 s", 13 * time.Minute: "13 min", 250 * time.Minute: "4 h 10 min", 2 * time.Hour: "2 h", 3 * day: "3 days",
	} {
		if got := lengthText(d.Milliseconds()); got != want {
			t.Errorf("%v: got %q, want %q", d, got, want)
		}
	}
}

func TestShortOutageIsSeenInAnySpan(t *testing.T) {
	for _, span := range spans {
		l := crowd(4).lane("site2", span.Key)
		if len(l.Marks) != 1 || l.Marks[0].Width < minMarkWidth-0.01 || l.Marks[0].X+l.Marks[0].Width > 100.01 || fmt.Sprint(l.lengths()) != "[down 2.1 s]" {
			t.Errorf("%s: %+v", span.Name, l)
		}
	}
}

func TestFlappingGroupIsLight(t *testing.T) {
	s := office()
	for i := range int64(900) {
		s.move(ago(time.Hour)+i*3900, 900, "web", []string{"n2", "n1"}[i%2])
	}
	for _, span := range spans {
		if l := s.lane("web", span.Key); len(l.Bars)+len(l.Marks) > 400 || len(l.Labels) > 8 {
			t.Errorf("%s: %d bars, %d marks, %d labels", span.Name, len(l.Bars), len(l.Marks), len(l.Labels))
		}
	}
}
