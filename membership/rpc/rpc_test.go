package rpc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// wire connects two daemons, and loses packets.
type wire struct {
	mu    sync.Mutex
	lose  int // number of packets still to drop
	sent  int
	nodes map[string]*Endpoint
}

func (w *wire) send(to string, packet []byte) {
	w.mu.Lock()
	w.sent++
	lost := w.lose > 0
	if lost {
		w.lose--
	}
	w.mu.Unlock()
	if e := w.nodes[to]; e != nil && !lost {
		if !IsPacket(packet) {
			panic("a packet without its mark")
		}
		go e.Receive(map[string]string{"n1": "n2", "n2": "n1"}[to], true, packet)
	}
}

// pair connects two nodes and returns n1. n2 replies to each request after a second.
func pair(w *wire, calls *atomic.Int32) *Endpoint {
	n1 := New(Options{Node: "n1", Send: w.send})
	n2 := New(Options{Node: "n2", Send: w.send, Handlers: map[string]Handler{"outdate": func(_ context.Context, r Request) Reply {
		calls.Add(1)
		time.Sleep(time.Second) // DRBD is slow
		return Reply{4, r.Arg + " for " + r.From}
	}}})
	w.nodes = map[string]*Endpoint{"n1": n1, "n2": n2}
	return n1
}

// TestCall: despite packet loss, a request is executed once and gets its reply.
func TestCall(t *testing.T) {
	for lose := range 6 {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			w := &wire{lose: lose}
			n1 := pair(w, &calls)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			got, err := n1.Call(ctx, "n2", "outdate", "r0")
			if err != nil || got != (Reply{4, "r0 for n1"}) || calls.Load() != 1 {
				t.Errorf("%d lost: %+v, %v, carried out %d times", lose, got, err, calls.Load())
			}
		})
	}
}

func packet(text string) []byte { return append([]byte{packetPrefix}, text...) }

// TestRefusal: a request in a newer format is refused, even if only its sender and ID can be
// parsed. So is an unknown method.
func TestRefusal(t *testing.T) {
	for _, request := range []string{
		`{"format":7,"id":"x","method":["outdate","r0"]}`,
		`{"format":7,"id":"x","method":"outdate"}`,
		`{"format":1,"id":"x","method":"explode"}`,
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []message
			New(Options{Node: "n2", Send: func(_ string, packet []byte) {
				var m message
				if err := json.Unmarshal(packet[1:], &m); err != nil {
					t.Error(err)
				}
				got = append(got, m)
			}, Handlers: map[string]Handler{"outdate": func(context.Context, Request) Reply { return Reply{Code: 4} }}}).Receive("n1", true, packet(request))
			synctest.Wait()
			if len(got) != 1 || got[0].ID != "x" || got[0].Format != format || got[0].Reply == nil || got[0].Reply.Code != CodeRefused {
				t.Errorf("%s: replied %+v", request, got)
			}
		})
	}
}

// TestNewerReply: a reply in a newer format is neither taken nor replied to.
func TestNewerReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(Options{Node: "n2", Send: func(_ string, packet []byte) { t.Errorf("sent %s", packet) }})
		e.pending[callKey{"n1", "y"}] = make(chan Reply, 1)
		e.Receive("n1", true, packet(`{"format":7,"id":"y","reply":{"code":4}}`))
		synctest.Wait()
		if len(e.pending[callKey{"n1", "y"}]) != 0 {
			t.Error("the reply was taken")
		}
	})
}

// TestNotify: a notification is sent once. It is carried out unless it is lost.
func TestNotify(t *testing.T) {
	for lose := range 2 {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			pair(&wire{lose: lose}, &calls).Notify("n2", "outdate", "r0")
			time.Sleep(time.Minute)
			if int(calls.Load()) != 1-lose {
				t.Errorf("%d lost: carried out %d times", lose, calls.Load())
			}
		})
	}
}

// TestCallWithoutReply: a request without a reply is retried until the context ends.
func TestCallWithoutReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &wire{}
		n1 := pair(w, new(atomic.Int32))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := n1.Call(ctx, "n3", "outdate", "r0"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		if w.sent < 5 || len(n1.pending) != 0 {
			t.Errorf("%d packets, %d requests still pending", w.sent, len(n1.pending))
		}
	})
}

// TestManyRequests: a node accepts at most cacheSize requests, and forgets them after cacheTTL.
func TestManyRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		w := &wire{}
		pair(w, &calls)
		n2 := w.nodes["n2"]
		for range 2 {
			for i := range 3 * cacheSize {
				n2.Receive("n1", true, packet(`{"format":1,"id":"`+string(rune('A'+i))+`","method":"outdate"}`))
			}
			for _, rubbish := range []string{"", "{", `{"id":""}`, `{"format":1,"id":"x","reply":{}}`, `[]`} {
				n2.Receive("n1", true, packet(rubbish))
			}
			time.Sleep(2 * cacheTTL)
		}
		synctest.Wait()
		if calls.Load() != 2*cacheSize {
			t.Errorf("%d requests carried out, want %d", calls.Load(), 2*cacheSize)
		}
	})
}

// TestWitnessIsRefused: an untrusted sender reaches only open methods, cannot crowd a node out, and cannot answer for one.
func TestWitnessIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var outdated, ended atomic.Int32
		e := New(Options{Node: "n2", Send: func(string, []byte) {}, Open: []string{"ended"}, Handlers: map[string]Handler{
			"outdate": func(context.Context, Request) Reply { outdated.Add(1); return Reply{} },
			"ended": func(_ context.Context, r Request) Reply {
				if r.From == "w1" && r.Untrusted {
					ended.Add(1)
				}
				return Reply{}
			},
		}})
		e.pending[callKey{"n1", "y"}] = make(chan Reply, 1)
		e.Receive("w1", false, packet(`{"format":1,"id":"y","from":"n1","reply":{"code":4}}`))
		for i := range 2 * cacheSize {
			for _, method := range []string{"outdate", "ended"} {
				e.Receive("w1", false, packet(fmt.Sprintf(`{"format":1,"id":"%s %d","from":"n1","method":"%[1]s"}`, method, i)))
			}
		}
		e.Receive("n1", true, packet(`{"format":1,"id":"x","method":"outdate"}`))
		synctest.Wait()
		if replies := len(e.pending[callKey{"n1", "y"}]); outdated.Load() != 1 || ended.Load() != cacheSize || replies != 0 {
			t.Errorf("outdated %d times, ended %d times, %d replies taken", outdated.Load(), ended.Load(), replies)
		}
	})
}
