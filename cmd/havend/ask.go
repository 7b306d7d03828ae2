package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"sync"
	"time"
)

// askMark is the first byte of a question between daemons; no message of the core starts with it.
// Questions bypass the core, and membership has authenticated the sender. A question is repeated
// until it is answered, but executed only once.
const askMark = 0x01

// askFormat is the newest format of questions and answers that this version knows. It answers a
// newer question in this format, and ignores a newer answer.
const askFormat = 1

const (
	askEvery  = 300 * time.Millisecond
	askLimit  = 20 * time.Second // timeout for computing an answer
	askMemory = time.Minute      // how long an answer is kept for a repetition
	askMost   = 64               // answers kept
)

// question is a request from one daemon to another. With Answer set, it is the response.
type question struct {
	Format   int     `json:"f"`
	ID       string  `json:"id"`
	From     string  `json:"from"`
	Verb     string  `json:"verb,omitempty"`     // outdate, part, ended, examine
	Resource string  `json:"resource,omitempty"` // for part: the operator
	Text     string  `json:"text,omitempty"`     // for ended: the reason
	Answer   *answer `json:"answer,omitempty"`
}

type answer struct {
	Code int    `json:"code"`
	Text string `json:"text"`
}

// asks tracks the open questions, both sent and received.
type asks struct {
	node   string
	send   func(to string, packet []byte)
	answer func(ctx context.Context, q question) answer

	mu      sync.Mutex
	waiting map[string]chan answer
	given   map[string]*given
}

// given caches the answer to a question; answer is nil while it is computed.
type given struct {
	answer *answer
	at     time.Time
}

func newAsks(node string, send func(to string, packet []byte), answerer func(context.Context, question) answer) *asks {
	return &asks{node: node, send: send, answer: answerer, waiting: map[string]chan answer{}, given: map[string]*given{}}
}

// ask asks a node until it answers or ctx ends.
func (a *asks) ask(ctx context.Context, to, verb, resource string) (answer, error) {
	q := question{ID: rand.Text(), From: a.node, Verb: verb, Resource: resource}
	answered := make(chan answer, 1)
	a.mu.Lock()
	a.waiting[q.ID] = answered
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		delete(a.waiting, q.ID)
		a.mu.Unlock()
	}()
	again := time.NewTicker(askEvery)
	defer again.Stop()
	for {
		a.put(to, q)
		select {
		case got := <-answered:
			return got, nil
		case <-again.C:
		case <-ctx.Done():
			return answer{}, fmt.Errorf("node %s has not answered: %w", to, context.Cause(ctx))
		}
	}
}

func (a *asks) put(to string, q question) {
	q.Format = askFormat
	b, err := json.Marshal(q)
	if err != nil {
		panic("havend: a question is always marshallable: " + err.Error())
	}
	a.send(to, append([]byte{askMark}, b...))
}

// receive takes a question or an answer. It does not wait.
func (a *asks) receive(b []byte) {
	var q question
	err := json.Unmarshal(b, &q) // even on error, the known fields of a newer format are filled in
	newer := q.Format > askFormat
	if err != nil && !newer || q.ID == "" || q.From == "" || newer && q.Answer != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if q.Answer != nil {
		if ch := a.waiting[q.ID]; ch != nil {
			select {
			case ch <- *q.Answer:
			default: // duplicate answer
			}
		}
		return
	}
	key := q.From + " " + q.ID
	if g := a.given[key]; g != nil {
		if g.answer != nil {
			a.put(q.From, question{ID: q.ID, From: a.node, Answer: g.answer})
		}
		return
	}
	for k, g := range a.given {
		if time.Since(g.at) > askMemory {
			delete(a.given, k)
		}
	}
	if len(a.given) >= askMost {
		return // the sender retries
	}
	a.given[key] = &given{at: time.Now()}
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), askLimit)
		defer cancel()
		got := a.answer(ctx, q)
		a.mu.Lock()
		if g := a.given[key]; g != nil {
			g.answer = &got
		}
		a.mu.Unlock()
		a.put(q.From, question{ID: q.ID, From: a.node, Answer: &got})
	}()
}
