package lab

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Power is the fence device of a lab: a power switch for each node.
type Power struct {
	lab    *Lab
	socket net.Listener

	mu       sync.Mutex
	faults   map[string]Faults
	requests []PowerRequest
	off, on  func(*Node) error
	closed   chan struct{}
	workers  sync.WaitGroup
}

// Faults sets the faults of a fence device. The zero value has none.
type Faults struct {
	Fail  bool          // reports an error and does nothing
	Hang  bool          // never answers, and does nothing
	Delay time.Duration // before it acts; it acts even if the caller has given up
}

// PowerRequest records a request to a fence device to turn a node off or on.
type PowerRequest struct {
	At     time.Time // received
	Done   time.Time // carried out; zero: not, or not yet
	Device string
	From   string // host name of the caller
	Target string
	Action string // off or on
	Boot   string // of the target, when the request came; empty: it was off
}

// fenceRequest is one line of JSON from the agent.
type fenceRequest struct {
	Device string `json:"device"`
	From   string `json:"from"`
	Action string `json:"action"`
	Target string `json:"target"`
}

// fenceResponse is one line of JSON to the agent.
type fenceResponse struct {
	On    bool     `json:"on"`
	Error string   `json:"error,omitempty"`
	Nodes []string `json:"nodes,omitempty"`
}

func newPower(l *Lab) (*Power, error) {
	programs := filepath.Join(l.dir, "bin")
	if err := os.MkdirAll(programs, 0o755); err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	path := filepath.Join(l.dir, "power")
	script := fmt.Sprintf("#!/bin/sh\n%s=%s %s=%s exec %s\n", roleVariable, roleFence, powerVariable, path, self)
	if err := os.WriteFile(filepath.Join(programs, FenceAgent), []byte(script), 0o755); err != nil {
		return nil, err
	}

	p := &Power{
		lab:    l,
		faults: map[string]Faults{},
		closed: make(chan struct{}),
		off: func(n *Node) error {
			n.PowerCut()
			return nil
		},
		on: (*Node).PowerOn,
	}
	p.socket, err = net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen for the fence agent: %w", err)
	}
	p.workers.Go(p.serve)
	return p, nil
}

// Power returns the lab's fence device.
func (l *Lab) Power() *Power { return l.power }

// AgentPath returns the path of [FenceAgent], for scripts, whose PATH is [HostPath].
func (p *Power) AgentPath() string { return filepath.Join(p.lab.dir, "bin", FenceAgent) }

// SetFaults sets how the named device behaves from now on; the agent's parameter
// device names it, and is "lab" where it is left out.
func (p *Power) SetFaults(device string, faults Faults) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults[device] = faults
}

// Handle sets how nodes are turned off and on; the defaults are PowerCut and
// PowerOn. PowerOn does not start the node's daemon.
func (p *Power) Handle(off, on func(*Node) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.off = off
	p.on = on
}

// Requests returns the requests to turn a node off or on, oldest first.
func (p *Power) Requests() []PowerRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.requests)
}

func (p *Power) close() {
	close(p.closed)
	p.socket.Close()
	p.workers.Wait()
}

func (p *Power) serve() {
	for {
		c, err := p.socket.Accept()
		if err != nil {
			return
		}
		p.workers.Go(func() {
			defer c.Close()
			var q fenceRequest
			if err := json.NewDecoder(c).Decode(&q); err != nil {
				return
			}
			a, ok := p.execute(q)
			if ok {
				_ = json.NewEncoder(c).Encode(a)
			}
		})
	}
}

// execute executes a request. It returns false if the device does not answer.
func (p *Power) execute(request fenceRequest) (fenceResponse, bool) {
	index := slices.IndexFunc(p.lab.nodes, func(n *Node) bool { return n.Name() == request.Target })
	switchesPower := request.Action == "off" || request.Action == "on"

	p.mu.Lock()
	faults := p.faults[request.Device]
	off := p.off
	on := p.on
	number := len(p.requests)
	if switchesPower {
		s := PowerRequest{At: time.Now(), Device: request.Device, From: request.From, Target: request.Target, Action: request.Action}
		if index >= 0 {
			s.Boot = p.lab.nodes[index].currentBoot()
		}
		p.requests = append(p.requests, s)
	}
	p.mu.Unlock()

	if faults.Hang {
		<-p.closed
		return fenceResponse{}, false
	}
	select {
	case <-p.closed:
		return fenceResponse{}, false
	case <-time.After(faults.Delay):
	}
	if faults.Fail {
		return fenceResponse{Error: fmt.Sprintf("device %s is told to fail", request.Device)}, true
	}

	if request.Action == "list" || request.Action == "monitor" {
		var a fenceResponse
		for _, n := range p.lab.nodes {
			a.Nodes = append(a.Nodes, n.Name())
		}
		return a, true
	}
	if index < 0 {
		return fenceResponse{Error: fmt.Sprintf("device %s has no port %q", request.Device, request.Target)}, true
	}

	n := p.lab.nodes[index]
	var err error
	switch {
	case request.Action == "off":
		err = off(n)
	case request.Action == "on" && n.PID() == 0:
		err = on(n)
		if n.PID() != 0 {
			err = nil // another caller has turned it on
		}
	}
	if err != nil {
		return fenceResponse{Error: err.Error()}, true
	}
	if switchesPower {
		p.mu.Lock()
		p.requests[number].Done = time.Now()
		p.mu.Unlock()
	}
	return fenceResponse{On: n.PID() != 0}, true
}
