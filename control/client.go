package control

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"haven/cluster/api"
	"haven/control/internal/wire"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// LogCommand shows the end of the log of havend.service. The errors of a Client recommend this command.
const LogCommand = "journalctl -u havend -n 20"

// Client talks to a daemon. It is safe for concurrent use. Every error it returns is an *Error,
// with api.CodeDisconnected if no daemon answers, api.CodeNoPermission if the user may not
// open the socket, api.CodeTimeout if a deadline passed, or else the daemon's code.
type Client struct {
	socket string
	http   *http.Client

	hidesOutput bool
}

// Dial makes a client for the daemon at a socket. The connection is made by
// the first call. A user who may not open the socket is connected to its ReaderSocket.
func Dial(socket string) *Client {
	transport := &http.Transport{
		DialContext:           func(ctx context.Context, _, _ string) (net.Conn, error) { return connect(ctx, socket) },
		DisableCompression:    true,
		ResponseHeaderTimeout: 0, // the call's context is the deadline
		MaxIdleConnsPerHost:   2,
		IdleConnTimeout:       30 * time.Second,
	}
	return &Client{socket: socket, http: &http.Client{Transport: transport}}
}

// WithoutOutput returns a client for the same daemon whose single responses have no api.Output, like those for a
// read-only user. Its streams are not filtered.
func (c *Client) WithoutOutput() *Client {
	return &Client{socket: c.socket, http: c.http, hidesOutput: true}
}

func connect(ctx context.Context, socket string) (net.Conn, error) {
	d := net.Dialer{Timeout: 2 * time.Second}
	c, err := d.DialContext(ctx, "unix", socket)
	if errors.Is(err, fs.ErrPermission) {
		if c, err := d.DialContext(ctx, "unix", ReaderSocket(socket)); !errors.Is(err, fs.ErrNotExist) {
			return c, err
		}
	}
	return c, err
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Status returns the cluster's state as the node sees it.
func (c *Client) Status(ctx context.Context) (Report, error) {
	return call[Report](ctx, c, wire.QueryTimeout, http.MethodGet, "/v1/status", nil)
}

// Request gives a request; an empty ID is filled in. A request that the cluster
// refuses is a RequestResult with that Code, not an error.
func (c *Client) Request(ctx context.Context, req api.Request) (api.RequestResult, error) {
	if req.ID == "" {
		req.ID = rand.Text()
	}
	return call[api.RequestResult](ctx, c, wire.RequestTimeout, http.MethodPost, "/v1/orders", req)
}

// History returns the stored records, oldest first. A non-empty group selects that group's
// records; a positive limit selects the newest.
func (c *Client) History(ctx context.Context, group string, limit int) ([]Record, error) {
	q := url.Values{}
	if group != "" {
		q.Set("group", group)
	}
	if limit > 0 {
		q.Set("limit", strconv.Itoa(limit))
	}
	return call[[]Record](ctx, c, wire.QueryTimeout, http.MethodGet, "/v1/history?"+q.Encode(), nil)
}

// Watch yields the present Report and then a new one after each change, until
// ctx ends or the loop does. The last pair may carry an error.
func (c *Client) Watch(ctx context.Context) iter.Seq2[Report, error] {
	return follow[Report](ctx, c, func() string { return "/v1/status/watch" })
}

// Events yields the records after the one with this Seq (0: all that are kept)
// and then each new one, until ctx ends or the loop does.
func (c *Client) Events(ctx context.Context, after uint64) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for r, err := range follow[Record](ctx, c, func() string { return "/v1/events?after=" + strconv.FormatUint(after, 10) }) {
			if err == nil {
				after = r.Seq
			}
			if !yield(r, err) {
				return
			}
		}
	}
}

// Metrics asks for the node's metrics, in Prometheus' text format.
func (c *Client) Metrics(ctx context.Context) (string, error) {
	b, err := c.download(ctx, wire.QueryTimeout, "/metrics")
	return string(b), err
}

// download returns a response that is not JSON.
func (c *Client) download(ctx context.Context, timeout time.Duration, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout+wire.ReadTimeout)
	defer cancel()
	response, err := c.do(ctx, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, c.connectionError(ctx, fmt.Errorf("read the response from havend at %s: %w", c.socket, err))
	}
	return b, nil
}

// call sends an HTTP request and decodes its JSON response. It retries once if the daemon is busy and that is safe.
func call[T any](ctx context.Context, c *Client, timeout time.Duration, method, path string, body any) (T, error) {
	// Let the server's deadline expire first: its error is more specific.
	ctx, cancel := context.WithTimeout(ctx, timeout+wire.ReadTimeout)
	defer cancel()
	v, err := callOnce[T](ctx, c, method, path, body)
	// Retrying a request is safe: the cluster executes each ID once.
	if _, hasID := body.(api.Request); isBusy(err) && (hasID || method == http.MethodGet) {
		return callOnce[T](ctx, c, method, path, body)
	}
	return v, err
}

func callOnce[T any](ctx context.Context, c *Client, method, path string, body any) (T, error) {
	var v T
	response, err := c.do(ctx, method, path, body)
	if err != nil {
		return v, err
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&v); err != nil {
		return v, c.connectionError(ctx, fmt.Errorf("read the response from havend at %s: %w", c.socket, err))
	}
	_, _ = io.Copy(io.Discard, response.Body) // so that the connection can be used again
	if c.hidesOutput {
		return diag.Hide(v), nil
	}
	return v, nil
}

// do sends an HTTP request. Any status but 200 is returned as an *Error.
func (c *Client) do(ctx context.Context, method, path string, body any) (*http.Response, error) {
	var reader io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return nil, &Error{Code: api.CodeError, Text: fmt.Sprintf("encode the request: %v", err)}
		}
		reader = bytes.NewReader(b)
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://haven"+path, reader)
	if err != nil {
		return nil, &Error{Code: api.CodeError, Text: err.Error()}
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, c.connectionError(ctx, err)
	}
	if response.StatusCode == http.StatusOK {
		return response, nil
	}
	defer response.Body.Close()
	b, _ := io.ReadAll(io.LimitReader(response.Body, wire.MaxBodySize))
	var e Error
	if json.Unmarshal(b, &e) != nil || e.Text == "" {
		e = Error{Code: api.CodeError, Text: fmt.Sprintf("havend at %s responded with %s", c.socket, response.Status)}
	}
	return nil, &e
}

// connectionError turns a connection error into a message with a remedy.
func (c *Client) connectionError(ctx context.Context, err error) *Error {
	var op *net.OpError
	connected := !errors.As(err, &op) || op.Op != "dial"
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return &Error{
			Code: api.CodeTimeout,
			Text: fmt.Sprintf("havend at %s did not respond in time: see %s, or run haven status on another node",
				c.socket, LogCommand),
		}
	case ctx.Err() != nil:
		return &Error{Code: api.CodeError, Text: "interrupted"}
	case errors.Is(err, fs.ErrPermission):
		return &Error{
			Code: api.CodeNoPermission,
			Text: fmt.Sprintf("permission denied for havend at %s: for read-only access, join group %s (usermod -aG %[2]s USER, "+
				"then log in again); to make changes, %s", c.socket, phrase.Shell(wire.ReaderGroup), wire.RootAdvice),
		}
	case connected && c.listening(), errors.Is(err, syscall.EAGAIN): // EAGAIN: the listen backlog is full
		return &Error{
			Code: api.CodeAgain, busy: true,
			Text: fmt.Sprintf("havend at %s is running but did not respond: this machine is overloaded; try again", c.socket),
		}
	case connected:
		return &Error{Code: api.CodeDisconnected, Text: fmt.Sprintf("havend at %s exited during the request: see %s",
			c.socket, LogCommand)}
	}
	return &Error{
		Code: api.CodeDisconnected,
		Text: fmt.Sprintf("cannot connect to havend at %s: is it running? See systemctl status havend; %s", c.socket, LogCommand),
	}
}

// isBusy reports whether a running daemon closed the connection because the daemon or the client was too slow.
func isBusy(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.busy
}

// listening reports whether the socket accepts connections.
func (c *Client) listening() bool {
	conn, err := connect(context.Background(), c.socket)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// follow reads a stream of server-sent events with JSON data. If a busy daemon closes the stream,
// follow calls path again and reconnects.
func follow[T any](ctx context.Context, c *Client, path func() string) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for {
			received := false
			for v, err := range readStream[T](ctx, c, path()) {
				if received && isBusy(err) {
					break // reconnect
				}
				if !yield(v, err) || err != nil {
					return
				}
				received = true
			}
			if !received {
				return
			}
		}
	}
}

// readStream yields the events of one connection, and finally the error that ended the connection.
func readStream[T any](ctx context.Context, c *Client, path string) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		// A running daemon sends something at least every KeepaliveInterval.
		idle := time.AfterFunc(3*wire.KeepaliveInterval, cancel)
		defer idle.Stop()
		response, err := c.do(ctx, http.MethodGet, path, nil)
		if err != nil {
			if ctx.Err() != nil {
				err = c.streamError(ctx, idle, err)
			}
			yield(none, err)
			return
		}
		defer response.Body.Close()
		lines := bufio.NewReader(response.Body)
		for {
			line, err := lines.ReadString('\n')
			if err != nil {
				yield(none, c.streamError(ctx, idle, err))
				return
			}
			idle.Reset(3 * wire.KeepaliveInterval)
			data, ok := strings.CutPrefix(line, "data: ")
			if !ok {
				continue
			}
			var v T
			if err := json.Unmarshal([]byte(data), &v); err != nil {
				yield(none, &Error{Code: api.CodeError, Text: fmt.Sprintf("havend at %s sent an invalid event: %v",
					c.socket, err)})
				return
			}
			if !yield(v, nil) {
				return
			}
		}
	}
}

// streamError returns the error for a stream that has ended, perhaps because its idle timer has expired.
func (c *Client) streamError(ctx context.Context, idle *time.Timer, err error) *Error {
	if ctx.Err() != nil && !idle.Stop() {
		return &Error{Code: api.CodeDisconnected, Text: fmt.Sprintf("havend at %s stopped responding: see %s",
			c.socket, LogCommand)}
	}
	return c.connectionError(ctx, err)
}
