package server

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPort(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var logged strings.Builder
	l := NewPort("metrics", "GET /metrics", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "here") }),
		slog.New(slog.NewTextHandler(&logged, nil)))
	defer l.Close()
	if l.Addr() != nil || l.Problem() != "" {
		t.Errorf("open at %v, %q", l.Addr(), l.Problem())
	}
	l.Configure(taken.Addr().String())
	if l.Addr() != nil || !strings.Contains(l.Problem(), "address already in use") || !strings.Contains(logged.String(), taken.Addr().String()) {
		t.Errorf("open at %v, %q; logged %s", l.Addr(), l.Problem(), logged.String())
	}
	taken.Close()
	l.mu.Lock()
	l.listen() // what the timer does
	l.mu.Unlock()
	if l.Addr() == nil || l.Problem() != "" {
		t.Fatalf("open at %v, %q", l.Addr(), l.Problem())
	}
	get := func(path string) (int, string, error) {
		client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
		r, err := client.Get(fmt.Sprintf("http://%s%s", l.Addr(), path))
		if err != nil {
			return 0, "", err
		}
		defer r.Body.Close()
		b, err := io.ReadAll(r.Body)
		return r.StatusCode, string(b), err
	}
	if code, text, err := get("/metrics"); err != nil || code != 200 || !strings.Contains(text, "here") {
		t.Errorf("%d %v\n%s", code, err, text)
	}
	for _, path := range []string{"/", "/v1/status", "/debug/pprof/"} {
		if code, _, err := get(path); err != nil || code != 404 {
			t.Errorf("%s: %d, %v", path, code, err)
		}
	}
	for path, want := range map[string]int{"/metrics": 405, "/v1/orders": 404} {
		r, err := http.Post(fmt.Sprintf("http://%s%s", l.Addr(), path), "application/json", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		if r.StatusCode != want {
			t.Errorf("POST %s: %d, want %d", path, r.StatusCode, want)
		}
	}
	first := l.Addr().String()
	l.Configure("127.0.0.1:0")
	if l.Addr().String() == first {
		t.Error("still at the previous address")
	}
	if c, err := net.DialTimeout("tcp", first, time.Second); err == nil {
		c.Close()
		t.Error("the previous address is still open")
	}
	l.Configure("")
	if l.Addr() != nil {
		t.Errorf("still open at %v", l.Addr())
	}
}

// An address that cannot be opened is tried again.
func TestPortTriesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewPort("metrics", "GET /metrics", http.NotFoundHandler(), slog.New(slog.DiscardHandler))
		l.Configure("192.0.2.1:9694") // no machine has this address
		if l.Problem() == "" {
			t.Skip("this machine has 192.0.2.1")
		}
		l.mu.Lock()
		first := l.retry
		l.mu.Unlock()
		time.Sleep(listenRetryInterval + time.Second)
		synctest.Wait()
		l.mu.Lock()
		second := l.retry
		l.mu.Unlock()
		if second == nil || second == first {
			t.Error("the port did not retry")
		}
		l.Close()
	})
}

// A port serves 32 connections at a time. The others wait until one of those ends.
func TestPortLimitsConnections(t *testing.T) {
	const limit, clients = 32, 64
	var served atomic.Int32
	entered, leave := make(chan int32, clients), make(chan struct{})
	defer close(leave)
	l := NewPort("metrics", "GET /metrics", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		entered <- served.Add(1)
		<-leave
		served.Add(-1)
	}), slog.New(slog.DiscardHandler))
	defer l.Close()
	l.Configure("127.0.0.1:0")
	for range clients {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprint(conn, "GET /metrics HTTP/1.0\r\n\r\n")
	}
	for i := range clients {
		if i >= limit {
			leave <- struct{}{}
		}
		if n := <-entered; n > limit {
			t.Fatalf("%d connections are served at a time", n)
		}
	}
}
