package diag

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"reflect"
	"syscall"
	"testing"
	"time"
)

func TestCauseQuotesNoOtherProgram(t *testing.T) {
	timeout := Errorf("%w after %v", New("timed out"), 20*time.Second)
	exit := Errorf("exit code %d: %s", 1, Output("CANARY"))
	for _, c := range []struct {
		err    error
		cause  string
		output Output
	}{
		{timeout, "timed out after 20s", ""},
		{exit, "exit code 1", "CANARY"},
		{Errorf("%s start: %w; retrying", "/etc/init.d/nginx", exit), "/etc/init.d/nginx start: exit code 1", "CANARY; retrying"},
		{Errorf("connect to %s: %w", netip.MustParseAddrPort("[::1]:80"), syscall.ECONNREFUSED), "connect to [::1]:80: connection refused", ""},
		{Errorf("read: %w", &fs.PathError{Op: "open", Path: "/a", Err: syscall.EACCES}), "read: open /a: permission denied", ""},
		{Errorf("%s: %s", Own("the link is down"), "eth0"), "the link is down: eth0", ""},
		{Errorf("check failed: %s", Message{"status 502", "CANARY"}), "check failed: status 502", "CANARY"},
		{Errorf("query failed: %w", errors.New("CANARY")), "query failed", "CANARY"},
		{Errorf("query failed: %s", "it said CANARY"), "query failed", "it said CANARY"},
		{Errorf("failed: the answer is %q", "CANARY"), "failed", `the answer is "CANARY"`},
		{Errorf("failed: %s", "https://me:CANARY@host/"), "failed", "https://me:CANARY@host/"},
		{Errorf("failed: %s", "-pCANARY"), "failed", "-pCANARY"},
		{Errorf("failed: %v", []string{"CANARY"}), "failed", "[CANARY]"},
		{Errorf("%s failed", Output("CANARY")), "", "CANARY failed"},
		{Errorf("stop: %w", errors.Join(timeout, nil)), "stop: timed out after 20s", ""},
		{errors.Join(timeout, exit), "timed out after 20s\nexit code 1", "CANARY"},
		{errors.Join(timeout, errors.New("CANARY"), timeout), "timed out after 20s", "CANARY\ntimed out after 20s"},
		{fmt.Errorf("CANARY: %w, %w", timeout, timeout), "", "CANARY: timed out after 20s, timed out after 20s"},
		{fmt.Errorf("CANARY: %w", timeout), "", "CANARY: timed out after 20s"},
		{fmt.Errorf("CANARY: %w", syscall.ECONNREFUSED), "connection refused", "CANARY: connection refused"},
	} {
		if got := Of(c.err); got != (Message{c.cause, c.output}) {
			t.Errorf("%q has the cause %q and the output %q, want %q and %q", c.err, got.Cause, got.Output, c.cause, c.output)
		}
	}
}

func TestErrorfWraps(t *testing.T) {
	first, second := New("first"), errors.New("second")
	if err := Errorf("%w, %w", first, second); !errors.Is(err, first) || !errors.Is(err, second) {
		t.Errorf("%v does not wrap both errors", err)
	}
}

func TestHideEmptiesEveryOutput(t *testing.T) {
	type answer struct {
		Cause  string
		Output Output
		List   []Output
		Table  map[string]Output
		Next   *answer
		Any    any
	}
	with := func(o Output) answer {
		return answer{"start: exit code 1 (fatal)", o, []Output{o}, map[string]Output{"k": o}, &answer{Output: o}, answer{Output: o}}
	}
	all := with("CANARY")
	if got := Hide(all); !reflect.DeepEqual(got, with("")) {
		t.Errorf("got %+v", got)
	}
	if !reflect.DeepEqual(all, with("CANARY")) {
		t.Errorf("the original has changed: %+v", all)
	}
}
