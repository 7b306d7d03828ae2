package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"haven/test/support/machine"
)

// serving starts a server on an address of its own and waits until it answers.
func serving(t *testing.T, name string, args ...string) string {
	t.Helper()
	address := fmt.Sprint("127.0.0.1:", machine.FreePort(t))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- run(ctx, append(append([]string{"serve"}, args...), address, name), nil) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	for {
		c, err := net.DialTimeout("tcp", address, time.Second)
		if err == nil {
			_ = c.Close()
			return address
		}
		select {
		case err := <-done:
			t.Fatal(err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func TestClients(t *testing.T) {
	line, web := serving(t, "mycat01"), serving(t, "www1", "-http", "-page", "test.html=Test Page")
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"connect", "-n", "5", line}, "mycat01 5"},
		{[]string{"connect", "-n", "3", "-http", "/", web}, "www1 3"},
		{[]string{"connect", "-n", "3", "-http", "/test.html", web}, "Test Page 3"},
		{[]string{"gap", "-for", "200ms", "-most", "1m", line}, "without an answer"},
		{[]string{"hold", "-for", "300ms", "-every", "50ms", line}, "lines of mycat01"},
	} {
		var out strings.Builder
		if err := run(t.Context(), c.args, &out); err != nil || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: %v\n%s", c.args, err, out.String())
		}
	}
	if err := run(t.Context(), []string{"connect", "-n", "2", "-http", "/nowhere", web}, &strings.Builder{}); err == nil ||
		!strings.Contains(err.Error(), "2 times 404") {
		t.Error(err)
	}
	if err := run(t.Context(), []string{"connect", "-n", "1", "127.0.0.1:1"}, &strings.Builder{}); err == nil {
		t.Error("connect succeeded without a server")
	}
	if err := run(t.Context(), []string{"gap", "-for", "200ms", "-most", "100ms", "127.0.0.1:1"}, &strings.Builder{}); err == nil {
		t.Error("gap succeeded without a server")
	}
}
