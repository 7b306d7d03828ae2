package server

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
)

func TestPublicWithholdsNewFields(t *testing.T) {
	type answer struct {
		Name, Text, Added string
		State             api.NodeState
		List              []string
		Table             map[string]string
		Next              *answer
		Any               any
	}
	fresh := func() answer {
		return answer{"n1", "it fails: CANARY", "CANARY", "online", []string{"CANARY"}, map[string]string{"k": "CANARY"}, &answer{Added: "CANARY"}, "CANARY"}
	}
	all := fresh()
	want := answer{"n1", "it fails …", "…", "online", []string{"…"}, map[string]string{"k": "…"}, &answer{Added: "…"}, "…"}
	if got := Redact(all); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
	if !reflect.DeepEqual(all, fresh()) {
		t.Errorf("the original has changed: %+v", all)
	}
}

// Redact withholds a field that it does not know. So that this never hides a plain name, each has to be listed.
func TestEveryTextIsPublicOrNot(t *testing.T) {
	secret := strings.Fields(`Cause Caveat Detail DiskFault DiskLow Drift Ended Line LogUnwritable Pinned Reason Refused Summary`)
	listed, seen := slices.Concat(publicFields, headlineFields, secret), map[reflect.Type]bool{}
	var visit func(typ reflect.Type, field string, in reflect.Type)
	visit = func(typ reflect.Type, field string, in reflect.Type) {
		switch kind := typ.Kind(); {
		case typ == reflect.TypeFor[string]() && !slices.Contains(listed, field):
			t.Errorf("readers do not see %s.%s: list it in redact.go, or here as secret", in, field)
		case kind == reflect.Slice, kind == reflect.Map, kind == reflect.Pointer:
			visit(typ.Elem(), field, in)
		case kind == reflect.Struct && !seen[typ]:
			seen[typ] = true
			for f := range typ.Fields() {
				if f.IsExported() {
					visit(f.Type, f.Name, typ)
				}
			}
		}
	}
	for _, answer := range []any{control.Report{}, control.Record{}, control.DirectorReport{}, api.OrderResult{}, control.Error{}} {
		visit(reflect.TypeOf(answer), "", nil)
	}
}

func TestPublicReport(t *testing.T) {
	const said = "CANARY"
	s := api.Status{Cluster: "office", Node: "n1", Coordinator: "n1", Quorum: true,
		Checks:  []api.CheckStatus{{Name: "sql", Node: "n1", State: api.CheckFailed, Reason: said}},
		Devices: []api.DeviceStatus{{Name: "ipmi", State: api.CheckFailed, Reason: said}},
		Nodes: []api.NodeStatus{{Name: "n1", State: "online", File: api.FileStatus{State: api.FileBroken, Reason: said, Refused: said}},
			{Name: "n2", State: "offline", Ended: said, Fencing: &api.FencingStatus{State: "failed", Tries: 1, Reason: said}}},
		Groups: []api.GroupStatus{{Name: "db", Line: "n1 exec::" + said, State: "failed", Wanted: true,
			Resources: []api.ResourceStatus{{Name: "sql", State: "failed", Reason: said, Detail: said}},
			Failures:  []api.Failure{{Resource: "sql", Node: "n1", Count: 1, Reason: said}},
			Why:       []api.Reason{{Node: "n1", Text: "sql failed on n1: " + said, What: "sql failed", Cause: said}}}}}
	all := control.Report{Status: s, Health: health.Assess(s, nil)}
	r := Redact(all)
	if b, err := json.Marshal(r); err != nil || strings.Contains(string(b), said) {
		t.Errorf("%v: %s", err, b)
	}
	if !r.Public || r.Health.Level != health.Crit || len(r.Health.Problems) != len(all.Health.Problems) || len(r.Health.Summary) < 10 {
		t.Errorf("the verdict: %+v", r.Health)
	}
}

func TestReadersGetATenthOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		encode, began := publicEncoder(), time.Now()
		slow := func() (any, error) { time.Sleep(100 * time.Millisecond); return nil, nil }
		for range 20 {
			if _, err := encode(t.Context(), slow); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took < 18*time.Second || took > 20*time.Second {
			t.Errorf("2 s of work were done in %v", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := encode(ctx, slow); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a reader who has given up gets %v", err)
		}
	})
}

func TestPortsGetATenthOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := Throttle(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(100 * time.Millisecond)
			io.WriteString(w, "here")
		})), time.Now()
		for range 20 {
			w := httptest.NewRecorder()
			if h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil)); w.Body.String() != "here" {
				t.Fatalf("%d: %s", w.Code, w.Body)
			}
		}
		if took := time.Since(began); took < 18*time.Second || took > 20*time.Second {
			t.Errorf("2 s of work were done in %v", took)
		}
	})
}
