package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/websocket"

	"haven/test/lab/nspawn"
)

// patience is how long a client waits for a request, a download or an echo.
const patience = 10 * time.Second

// client reaches the proxies from a host of the lab. Each request has a connection of its own, so that nothing is retried.
// It is safe for concurrent use.
type client struct {
	host *nspawn.Host
	tls  *tls.Config
	http *http.Client
}

func newClient(host *nspawn.Host, certificate string) (*client, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(certificate)) {
		return nil, errors.New(certificateFile + " has no certificate")
	}
	c := &client{host: host, tls: &tls.Config{RootCAs: roots, ServerName: address}}
	c.http = &http.Client{Transport: &http.Transport{DialContext: c.dial, TLSClientConfig: c.tls, DisableKeepAlives: true}}
	return c, nil
}

func (c *client) dial(ctx context.Context, _, to string) (net.Conn, error) {
	return c.host.Dial(ctx, net.Dialer{Timeout: patience}, to)
}

// get returns the body of a successful answer.
func (c *client) get(ctx context.Context, port, path string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+net.JoinHostPort(address, port)+path, nil)
	if err != nil {
		return nil, err
	}
	answer, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != http.StatusOK {
		answer.Body.Close()
		return nil, fmt.Errorf("%s: %s", request.URL, answer.Status)
	}
	return answer.Body, nil
}

// fetch returns an error unless the answer has exactly size bytes.
func (c *client) fetch(ctx context.Context, port, path string, size int64) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	body, err := c.get(ctx, port, path)
	if err != nil {
		return err
	}
	defer body.Close()
	got, err := io.Copy(io.Discard, body)
	if err == nil && got != size {
		err = fmt.Errorf("%s has %d bytes instead of %d", path, got, size)
	}
	return err
}

func (c *client) openWebSocket(ctx context.Context, port string) (*websocket.Conn, error) {
	server := net.JoinHostPort(address, port)
	settings, err := websocket.NewConfig("wss://"+server+"/echo", "https://"+server)
	if err != nil {
		return nil, err
	}
	conn, err := c.dial(ctx, "tcp", server)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(patience)) // the handshake fails too if the connection is closed
	socket, err := websocket.NewClient(settings, tls.Client(conn, c.tls))
	if err != nil {
		conn.Close()
	}
	return socket, err
}

// echo sends a message, and waits for its return.
func echo(socket *websocket.Conn) error {
	if err := socket.SetDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	message := "ping"
	if err := websocket.Message.Send(socket, message); err != nil {
		return err
	}
	return websocket.Message.Receive(socket, &message)
}

// measureThroughput reads for some seconds, and returns the megabytes per second.
func measureThroughput(r io.Reader) (float64, error) {
	const duration = 3 * time.Second
	var total int64
	began := time.Now()
	for time.Since(began) < duration {
		n, err := io.CopyN(io.Discard, r, 1<<20)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return float64(total) / 1e6 / time.Since(began).Seconds(), nil
}
