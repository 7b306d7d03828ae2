package reporting

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/havend/internal/eventloop"
	"haven/config"
	"haven/control/alerts"
	"haven/control/metrics"
)

func grant(index uint64, node string) api.Notice {
	return api.Notice{Level: api.LevelInfo, Kind: api.NoticeGrant, Index: index, Group: "web", Node: node}
}

// restarted is the state of a daemon on the coordinator n1, whose history has a move of web from n1 to n2.
func restarted() *eventloop.Snapshot {
	return &eventloop.Snapshot{
		Status:  &api.Status{Node: "n1", Coordinator: "n1", Quorum: true},
		History: []api.Notice{grant(1, "n1"), grant(2, "n2")},
	}
}

type recordingAlerter struct{ sent []alerts.Event }

func (*recordingAlerter) Configure(*config.Cluster) {}
func (r *recordingAlerter) Send(e alerts.Event)     { r.sent = append(r.sent, e) }

func TestStoredHistoryIsNotAlertedAgain(t *testing.T) {
	alerter := new(recordingAlerter)
	subscriber := newAlertSubscriber("n1", alerter, restarted())
	subscriber.handle(eventloop.Update{Notices: []api.Notice{grant(3, "n3")}, Snapshot: restarted()})
	if sent := alerter.sent; len(sent) != 1 || sent[0].What != "moved" || sent[0].Fields["from"] != "n2" {
		t.Errorf("got the alerts %+v, want only the move from n2", sent)
	}
}

func TestOnlyNewMovesAreCounted(t *testing.T) {
	m := metrics.New(metrics.Source{})
	subscriber := newMetricsSubscriber(m, restarted())
	replayed := grant(3, "n3")
	replayed.Replayed = true
	forget := api.Notice{Kind: api.NoticeForget, Index: 7, Group: "web"}
	for _, step := range []struct {
		name   string
		notice api.Notice
		want   string // the value of the counter; empty if it has no series
	}{
		{"a replayed move", replayed, ""},
		{"a move", grant(4, "n1"), "1"},
		{"a grant to the owner", grant(5, "n1"), "1"},
		{"another move", grant(6, "n2"), "2"},
		{"the removal", forget, ""},
		{"the first start of a new group with that name", grant(8, "n3"), ""},
	} {
		subscriber.handle(eventloop.Update{Notices: []api.Notice{step.notice}})
		response := httptest.NewRecorder()
		m.Handler().ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
		_, rest, _ := strings.Cut(response.Body.String(), `haven_group_moves_total{group="web"} `)
		if got, _, _ := strings.Cut(rest, "\n"); got != step.want {
			t.Errorf("after %s, the counter is %q, want %q", step.name, got, step.want)
		}
	}
}
