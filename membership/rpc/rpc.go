// Package rpc carries requests from one daemon to another, and their replies. They bypass the core,
// and need no quorum.
//
// The transport is the caller's. It may lose, repeat and reorder packets, but it must have authenticated their sender.
// An untrusted sender, a witness, may call only the methods in Options.Open. A request is retransmitted until its reply
// arrives; the receiver remembers the request for a minute, and runs its handler only once in that time.
package rpc

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"
)

// packetPrefix is the first byte of a packet, and JSON follows. No packet of the core starts with this byte.
const packetPrefix = 0x01

// format is the format of messages that this version knows. A request in a newer format is refused, and a reply in a
// newer format is ignored.
const format = 1

const (
	retryInterval  = 300 * time.Millisecond
	handlerTimeout = 20 * time.Second
	maxIDLength    = 64          // bytes
	cacheTTL       = time.Minute // how long a request is remembered
	cacheSize      = 256         // requests remembered for each sender; more are dropped, and the sender retries
)

// CodeRefused is the code of the reply to an unknown method, a newer format, or a witness. No method may use it
// for success.
const CodeRefused = 1

// Request is what a Handler gets.
type Request struct {
	From string // the calling node
	Arg  string // its meaning depends on the method
	// Untrusted is set for a caller without the node key. Only the handlers of open methods get such calls.
	Untrusted bool
}

// Reply is the result of a request. The meaning of its fields depends on the method.
type Reply struct {
	Code int    `json:"code"`
	Text string `json:"text"`
}

// Handler carries out the requests of one method, each in a goroutine of its own. ctx ends after 20 s.
type Handler func(ctx context.Context, r Request) Reply

// message is a request or, if Reply is set, the reply to the request with that ID.
type message struct {
	Format int    `json:"format"`
	ID     string `json:"id"`
	Method string `json:"method,omitempty"`
	Arg    string `json:"arg,omitempty"`
	Reply  *Reply `json:"reply,omitempty"`
}

// Options configures an Endpoint.
type Options struct {
	Node     string                         // this node's name
	Version  string                         // of this daemon, for the text of refusals
	Send     func(to string, packet []byte) // must not block, nor call the Endpoint
	Handlers map[string]Handler             // by method
	Open     []string                       // the methods that an untrusted sender may call
}

// Endpoint makes one node's calls, and serves those of the others. It is safe for concurrent use.
type Endpoint struct {
	opts Options

	mu      sync.Mutex
	pending map[callKey]chan Reply     // this node's calls
	cache   map[callKey]*cachedRequest // the requests of others
}

// callKey names a request by the other node and its ID. So nobody can answer for another node.
type callKey struct{ node, id string }

// cachedRequest is a request that has been received. reply is nil while its handler runs.
type cachedRequest struct {
	reply *Reply
	at    time.Time
}

// New returns an Endpoint. It needs no closing.
func New(o Options) *Endpoint {
	return &Endpoint{opts: o, pending: map[callKey]chan Reply{}, cache: map[callKey]*cachedRequest{}}
}

// Call sends a request to a node until it replies or ctx ends. The error then wraps the cause of
// ctx, and the request may have been carried out or not.
func (e *Endpoint) Call(ctx context.Context, to, method, arg string) (Reply, error) {
	m := message{ID: rand.Text(), Method: method, Arg: arg}
	replied := make(chan Reply, 1)
	e.mu.Lock()
	e.pending[callKey{to, m.ID}] = replied
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		delete(e.pending, callKey{to, m.ID})
		e.mu.Unlock()
	}()
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	for {
		e.send(to, m)
		select {
		case r := <-replied:
			return r, nil
		case <-retry.C:
		case <-ctx.Done():
			return Reply{}, fmt.Errorf("no response from node %s: %w", to, context.Cause(ctx))
		}
	}
}

// Notify sends a request once, and waits for no reply. The request may be lost.
func (e *Endpoint) Notify(to, method, arg string) {
	e.send(to, message{ID: rand.Text(), Method: method, Arg: arg})
}

func (e *Endpoint) send(to string, m message) {
	m.Format = format
	b, err := json.Marshal(m)
	if err != nil {
		panic("rpc: a message is always marshallable: " + err.Error())
	}
	e.opts.Send(to, append([]byte{packetPrefix}, b...))
}

// IsPacket reports whether a packet belongs to this protocol, and not to the core.
func IsPacket(packet []byte) bool { return len(packet) > 0 && packet[0] == packetPrefix }

// Receive takes a request or a reply, and drops anything else. It does not wait for a handler. from is the sender that
// the transport has authenticated, and trusted says whether the sender has the node key.
func (e *Endpoint) Receive(from string, trusted bool, packet []byte) {
	if !IsPacket(packet) {
		return
	}
	var m message
	err := json.Unmarshal(packet[1:], &m) // even on error, the known fields of a newer format are filled in
	known := err == nil && m.Format == format
	switch {
	case m.ID == "" || len(m.ID) > maxIDLength:
	case m.Reply == nil && !trusted && !slices.Contains(e.opts.Open, m.Method):
		refusal := Reply{Code: CodeRefused, Text: "a witness cannot issue commands: run this on a full node"}
		e.send(from, message{ID: m.ID, Reply: &refusal})
	case m.Reply == nil && (known || m.Format > format):
		e.receiveRequest(m, Request{From: from, Arg: m.Arg, Untrusted: !trusted})
	case m.Reply != nil && known:
		e.receiveReply(from, m)
	}
}

func (e *Endpoint) receiveReply(from string, m message) {
	e.mu.Lock()
	defer e.mu.Unlock()
	select {
	case e.pending[callKey{from, m.ID}] <- *m.Reply:
	default: // a duplicate, or the call has ended
	}
}

func (e *Endpoint) receiveRequest(m message, r Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	key := callKey{r.From, m.ID}
	if c := e.cache[key]; c != nil {
		if c.reply != nil {
			e.send(r.From, message{ID: m.ID, Reply: c.reply})
		}
		return
	}
	remembered := 0
	for k, c := range e.cache {
		if time.Since(c.at) > cacheTTL {
			delete(e.cache, k)
		} else if k.node == r.From {
			remembered++
		}
	}
	if remembered >= cacheSize {
		return
	}
	c := &cachedRequest{at: time.Now()}
	e.cache[key] = c
	go func() {
		reply := e.handle(m, r)
		e.mu.Lock()
		c.reply = &reply
		e.mu.Unlock()
		e.send(r.From, message{ID: m.ID, Reply: &reply})
	}()
}

func (e *Endpoint) handle(m message, r Request) Reply {
	h := e.opts.Handlers[m.Method]
	if h == nil || m.Format > format {
		return Reply{Code: CodeRefused, Text: fmt.Sprintf("havend %s on %s does not support %q (format %d, supported: %d)",
			e.opts.Version, e.opts.Node, m.Method, m.Format, format)}
	}
	ctx, cancel := context.WithTimeout(context.Background(), handlerTimeout)
	defer cancel()
	return h(ctx, r)
}
