package server

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/control"
	"haven/control/health"
	"haven/problem"
)

// plant sets every Output in v to the canary, and gives every list one element.
func plant(v reflect.Value, canary api.Output) {
	switch v.Kind() {
	case reflect.String:
		if v.Type() == reflect.TypeFor[api.Output]() {
			v.SetString(string(canary))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		plant(v.Index(0), canary)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		plant(v.Elem(), canary)
	case reflect.Struct:
		for _, field := range v.Fields() {
			if field.CanSet() {
				plant(field, canary)
			}
		}
	}
}

func TestRedactHidesEveryOutput(t *testing.T) {
	for _, answer := range []any{&control.Report{}, &control.Record{}, &control.DirectorReport{}, &api.RequestResult{}} {
		plant(reflect.ValueOf(answer).Elem(), "CANARY")
		if text := mustMarshal(t, Redact(answer)); strings.Contains(text, "CANARY") {
			t.Errorf("%T: %s", answer, text)
		}
	}
}

// The health package writes sentences about the status. It must copy no Output into them.
func TestPublicReportHasCausesButNoOutput(t *testing.T) {
	const said = "CANARY"
	why := placement.ReasonOn("n1", placement.ReasonFailed, "start of sql failed", "exit code 1").Quoting(said)
	file := problem.Problem{Code: api.ProblemFileDiffers, Level: problem.Warn, Cause: "an error in line 7", Output: said}
	s := api.Status{Cluster: "office", Node: "n1", Coordinator: "n1", Quorum: true,
		Checks:  []api.CheckStatus{{Name: "sql", Node: "n1", State: api.CheckFailed, Reason: "connection refused", Output: said}},
		Devices: []api.DeviceStatus{{Name: "ipmi", State: api.CheckFailed, Reason: "timed out after 20s", Output: said}},
		Nodes: []api.NodeStatus{{Name: "n1", State: "online", Problems: []problem.Problem{file}},
			{Name: "n2", State: "offline", Ended: said, Fencing: &api.FencingStatus{State: "failed", Tries: 1, Reason: "exit code 2", Output: said}}},
		Groups: []api.GroupStatus{{Name: "db", Line: "n1 exec::" + said, State: "failed", Wanted: true,
			Resources:    []api.ResourceStatus{{Name: "sql", State: "failed", Reason: "exit code 1", Output: said}},
			Failures:     []api.Failure{{Resource: "sql", Node: "n1", Count: 1, Reason: "exit code 1", Output: said}},
			HookFailures: []api.HookFailure{{Hook: "start", Node: "n1", Reason: "exit code 3", Output: said}},
			Why:          []api.Reason{why}}}}
	all := control.Report{Status: s, Health: health.Assess(s, nil)}
	public := Redact(all)
	if text := mustMarshal(t, public); strings.Contains(text, said) || !public.Public {
		t.Errorf("the public report: %s", text)
	}
	verdict := mustMarshal(t, public.Health)
	for _, cause := range []string{"exit code 1", "exit code 2", "exit code 3", "timed out after 20s", file.Cause} {
		if !strings.Contains(verdict, cause) {
			t.Errorf("the public verdict does not have the cause %q: %s", cause, verdict)
		}
	}
	if text := mustMarshal(t, all.Health); !strings.Contains(text, said) {
		t.Errorf("root's verdict has no output: %s", text)
	}
}

func mustMarshal(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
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
