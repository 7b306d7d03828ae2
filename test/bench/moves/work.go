package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"haven/internal/process"
)

const (
	// requestInterval applies to each of the two proxies, so that both together get 200 requests a second.
	requestInterval = 10 * time.Millisecond
	// retryInterval lies between two downloads, and between two messages of a WebSocket.
	retryInterval = 100 * time.Millisecond
)

// losses is what the clients of both proxies have seen.
type losses struct {
	requests, lostRequests   int
	downloads, lostDownloads int
	slowest                  time.Duration // of the answered requests
	delayedRequests          int           // were answered, but took over a second, as after a lost packet
	brokenWebSockets         int
	earliestBreak            time.Duration // of a WebSocket, since the last action began
	firstError               error         // of a request or a download
}

// check returns an error if a client has lost more than the WebSockets that have outlasted the limit.
func (l losses) check(limit time.Duration) error {
	var failures []error
	if l.firstError != nil {
		failures = append(failures, fmt.Errorf("%d requests and %d downloads were lost; the first: %w", l.lostRequests, l.lostDownloads, l.firstError))
	}
	if l.brokenWebSockets > 0 && l.earliestBreak < limit {
		failures = append(failures, fmt.Errorf("a WebSocket broke after %v, although the limit is %v", l.earliestBreak, limit))
	}
	return errors.Join(failures...)
}

// work is the clients' traffic. It is safe for concurrent use.
type work struct {
	client  *client
	cancel  context.CancelFunc // begins no more work
	running sync.WaitGroup

	mu         sync.Mutex
	seen       losses
	lastAction time.Time
}

// startWork gives each proxy a stream of requests, one download after the other, and a WebSocket.
func (c *client) startWork(ctx context.Context) *work {
	w := &work{client: c, lastAction: time.Now()}
	ctx, w.cancel = context.WithCancel(ctx)
	for _, port := range []string{nginxPort, haproxyPort} {
		w.running.Go(func() { w.sendRequests(ctx, port) })
		w.running.Go(func() { w.download(ctx, port) })
		w.running.Go(func() { w.chat(ctx, port) })
	}
	return w
}

// stop waits for what is in flight. It may be called again.
func (w *work) stop() {
	w.cancel()
	w.running.Wait()
}

func (w *work) noteAction() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastAction = time.Now()
}

func (w *work) result() losses {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen
}

func (w *work) sendRequests(ctx context.Context, port string) {
	tick := time.Tick(requestInterval)
	for ctx.Err() == nil {
		w.running.Go(func() {
			began := time.Now()
			err := w.client.fetch(context.WithoutCancel(ctx), port, "/work", int64(len(workAnswer)))
			w.recordRequest(time.Since(began), err)
		})
		<-tick
	}
}

func (w *work) recordRequest(took time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.requests++
	if err != nil {
		w.seen.lostRequests++
		w.recordErrorLocked(err)
		return
	}
	w.seen.slowest = max(w.seen.slowest, took)
	if took > time.Second {
		w.seen.delayedRequests++
	}
}

func (w *work) download(ctx context.Context, port string) {
	for process.Pause(ctx, retryInterval) == nil {
		w.recordDownload(w.client.fetch(context.WithoutCancel(ctx), port, "/download", chunkCount*chunkSize))
	}
}

func (w *work) recordDownload(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.downloads++
	if err != nil {
		w.seen.lostDownloads++
		w.recordErrorLocked(err)
	}
}

func (w *work) recordErrorLocked(err error) {
	if w.seen.firstError == nil {
		w.seen.firstError = fmt.Errorf("%.3f s after an action began: %w", time.Since(w.lastAction).Seconds(), err)
	}
}

// chat keeps a WebSocket open, and opens another one when it breaks.
func (w *work) chat(ctx context.Context, port string) {
	for process.Pause(ctx, retryInterval) == nil {
		socket, err := w.client.openWebSocket(ctx, port)
		if err != nil {
			continue // the requests show that the server is unreachable
		}
		for err == nil && process.Pause(ctx, retryInterval) == nil {
			err = echo(socket)
		}
		if err != nil {
			w.recordBreak()
		}
		socket.Close()
	}
}

func (w *work) recordBreak() {
	w.mu.Lock()
	defer w.mu.Unlock()
	after := time.Since(w.lastAction)
	if w.seen.brokenWebSockets == 0 || after < w.seen.earliestBreak {
		w.seen.earliestBreak = after
	}
	w.seen.brokenWebSockets++
}
