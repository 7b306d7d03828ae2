package main

import (
	"context"
	"encoding/json"
	"errors"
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
	nodes map[string]*asks
}

func (w *wire) send(to string, packet []byte) {
	w.mu.Lock()
	w.sent++
	lost := w.lose > 0
	if lost {
		w.lose--
	}
	w.mu.Unlock()
	if a := w.nodes[to]; a != nil && !lost {
		if packet[0] != askMark {
			panic("a packet without its mark")
		}
		go a.receive(packet[1:])
	}
}

// pair connects two nodes and returns n1. n2 answers each question after a second.
func pair(w *wire, calls *atomic.Int32) *asks {
	n1 := newAsks("n1", w.send, nil)
	n2 := newAsks("n2", w.send, func(ctx context.Context, q question) answer {
		calls.Add(1)
		time.Sleep(time.Second) // DRBD is slow
		return answer{4, q.Resource + " for " + q.From}
	})
	w.nodes = map[string]*asks{"n1": n1, "n2": n2}
	return n1
}

// TestAsk: despite packet loss, a question is executed once and answered.
func TestAsk(t *testing.T) {
	for lose := range 6 {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			w := &wire{lose: lose}
			n1 := pair(w, &calls)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			got, err := n1.ask(ctx, "n2", "outdate", "r0")
			if err != nil || got != (answer{4, "r0 for n1"}) || calls.Load() != 1 {
				t.Errorf("%d lost: %+v, %v, carried out %d times", lose, got, err, calls.Load())
			}
		})
	}
}

// TestAskOfANewerHaven: a question in a newer format is answered, even if only its sender
// and ID can be parsed. An answer in a newer format is ignored.
func TestAskOfANewerHaven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []question
		a := newAsks("n2", func(_ string, packet []byte) {
			var q question
			if err := json.Unmarshal(packet[1:], &q); err != nil {
				t.Error(err)
			}
			got = append(got, q)
		}, func(_ context.Context, q question) answer { return answer{q.Format, "what is that?"} })
		a.receive([]byte(`{"f":7,"id":"x","from":"n1","verb":["outdate","r0"]}`))
		a.receive([]byte(`{"f":7,"id":"y","from":"n1","answer":{"code":4}}`))
		synctest.Wait()
		if len(got) != 1 || got[0].ID != "x" || got[0].Format != askFormat || got[0].Answer == nil || got[0].Answer.Code != 7 {
			t.Errorf("answered: %+v", got)
		}
	})
}

// TestAskWithoutAnswer: an unanswered question is retried until the context ends.
func TestAskWithoutAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &wire{}
		n1 := pair(w, new(atomic.Int32))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if _, err := n1.ask(ctx, "n3", "outdate", "r0"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		if w.sent < 5 || len(n1.waiting) != 0 {
			t.Errorf("%d packets, %d questions still pending", w.sent, len(n1.waiting))
		}
	})
}

// TestAskMany: a node accepts at most askMost questions, and forgets them after askMemory.
func TestAskMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		w := &wire{}
		pair(w, &calls)
		n2 := w.nodes["n2"]
		for range 2 {
			for i := range 3 * askMost {
				n2.receive([]byte(`{"id":"` + string(rune('A'+i)) + `","from":"n1","verb":"outdate"}`))
			}
			for _, rubbish := range []string{"", "{", `{"id":""}`, `{"id":"x","answer":{}}`, `[]`} {
				n2.receive([]byte(rubbish))
			}
			time.Sleep(2 * askMemory)
		}
		synctest.Wait()
		if calls.Load() != 2*askMost {
			t.Errorf("%d questions carried out, want %d", calls.Load(), 2*askMost)
		}
	})
}
