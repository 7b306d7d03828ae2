// Package answer is the agent that answers a load balancer's probes. In a cloud where
// addresses cannot move, the load balancer sends clients to the node with the open port,
// which is the group's owner.
package answer

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

// Agent keeps a port open while its resource runs. The daemon itself listens, so a node
// whose daemon has died gets no clients.
type Agent struct {
	mu      sync.Mutex
	servers map[string]*http.Server // by agents.Call.Key
}

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Diagnoser = (*Agent)(nil)
)

// Metadata describes the agent.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:     config.AnswerAgent,
		Summary:  "answers a load balancer's TCP and HTTP health checks on the node that runs the group",
		Usage:    "answer::port",
		Provides: config.ProvidesNothing,
		Params:   []agents.Param{{Name: "port", Required: true, Doc: "the TCP port that the load balancer probes"}},
		Timing:   agents.Timing{Start: 5 * time.Second, Stop: 5 * time.Second, Monitor: 5 * time.Second, Interval: 5 * time.Second},
	}
}

// Check validates the port.
func (*Agent) Check(r config.Resource) error {
	_, err := config.AnswerPort(r)
	return err
}

// Diagnose warns unless the resource is the last of its group.
func (*Agent) Diagnose(_ context.Context, c *agents.Call) []problem.Problem {
	if len(c.Later) == 0 {
		return nil
	}
	return agents.Finding(agents.Doubtful, c.Resource.Name+" should be last in the line: clients arrive as soon as it starts, "+
		"and the resources after it restart whenever havend restarts")
}

// Start opens the port.
func (a *Agent) Start(_ context.Context, c *agents.Call) agents.Report {
	port, err := config.AnswerPort(c.Resource)
	if err != nil {
		return agents.Fail("%w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.servers[c.Key()] != nil {
		return agents.Report{Outcome: agents.Running}
	}
	l, err := net.Listen("tcp", ":"+strconv.Itoa(port))
	if err != nil {
		return agents.Fail("answer probes: %w", diag.OwnError(err))
	}

	s := &http.Server{
		ReadTimeout:    5 * time.Second,
		WriteTimeout:   5 * time.Second,
		MaxHeaderBytes: 4096,
		ConnState:      new(clients).track,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "ok\n")
		}),
	}
	s.SetKeepAlivesEnabled(false) // each probe must open a new connection
	if a.servers == nil {
		a.servers = map[string]*http.Server{}
	}
	a.servers[c.Key()] = s
	go func() {
		_ = s.Serve(process.RetryListener(l)) // ends with Stop, or with an error; Monitor then reports Stopped
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.servers[c.Key()] == s {
			delete(a.servers, c.Key())
		}
	}()
	return agents.Report{Outcome: agents.Running}
}

// maxClients limits the open connections per port.
const maxClients = 64

// clients tracks the open connections, oldest first. Anyone can connect, so the daemon's
// descriptors and memory need protection. At the limit a new connection replaces the oldest,
// so idle connections cannot lock out the load balancer.
type clients struct {
	mu    sync.Mutex
	conns []net.Conn
}

func (c *clients) track(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch state {
	case http.StateNew:
		c.conns = append(c.conns, conn)
		if len(c.conns) > maxClients {
			c.conns[0].Close()
			c.conns = slices.Delete(c.conns, 0, 1)
		}
	case http.StateClosed:
		c.conns = slices.DeleteFunc(c.conns, func(other net.Conn) bool { return other == conn })
	}
}

// Stop closes the port, and the connections to it.
func (a *Agent) Stop(_ context.Context, c *agents.Call) agents.Report {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.servers[c.Key()]; s != nil {
		delete(a.servers, c.Key())
		if err := s.Close(); err != nil {
			return agents.Fail("stop answering probes: %w", diag.OwnError(err))
		}
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Monitor reports whether this daemon has the port open.
func (a *Agent) Monitor(_ context.Context, c *agents.Call) agents.Report {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.servers[c.Key()] == nil {
		return agents.Report{Outcome: agents.Undetectable}
	}
	return agents.Report{Outcome: agents.Running}
}
