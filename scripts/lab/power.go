package lab

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// FenceAgent is the program in every node's PATH that cuts and restores the
// power of the lab's nodes. It takes name=value lines on its standard input as
// the fence-agents programs do (FenceAgentAPI.md of ClusterLabs/fence-agents):
// action (off, on, reboot, status, monitor, list, metadata), port or nodename,
// and device, which names the [Behaviour] to use.
const FenceAgent = "fence_lab"

// fenceTime is the agent's timeout. It is longer than that of any caller.
const fenceTime = 10 * time.Minute

// Power is the fence device of a lab: a power switch for each node.
type Power struct {
	lab    *Lab
	socket net.Listener

	mu         sync.Mutex
	behaviours map[string]Behaviour
	shots      []Shot
	off, on    func(*Node) error
	closed     chan struct{}
	busy       sync.WaitGroup
}

// Behaviour sets the faults of a fence device. The zero value has none.
type Behaviour struct {
	Fail  bool // reports an error and does nothing
	Hang  bool          // never answers, and does nothing
	Delay time.Duration // before it acts; it acts even if the caller has given up
}

// PowerRequest records a request to a fence device to turn a node off or on.
type Shot struct {
	At     time.Time // received
	Done   time.Time // carried out; zero: not, or not yet
	Device string
	From   string // host name of the caller
	Target string
	Action string // off or on
	Boot   string // of the target, when the request came; empty: it was off
}

// fenceRequest is one line from the agent, fenceAnswer one line to it.
type fenceRequest struct {
	Device string `json:"device"`
	From   string `json:"from"`
	Action string `json:"action"`
	Target string `json:"target"`
}

type fenceAnswer struct {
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
		lab: l, behaviours: map[string]Behaviour{}, closed: make(chan struct{}),
		off: func(n *Node) error { n.PowerCut(); return nil },
		on:  (*Node).Boot,
	}
	if p.socket, err = net.Listen("unix", path); err != nil {
		return nil, fmt.Errorf("listen for the fence agent: %w", err)
	}
	p.busy.Go(p.serve)
	return p, nil
}

// Power returns the lab's fence device.
func (l *Lab) Power() *Power { return l.power }

// Behave sets how the named device behaves from now on; the agent's parameter
// device names it, and is "lab" where it is left out.
func (p *Power) Behave(device string, b Behaviour) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.behaviours[device] = b
}

// Handle sets how nodes are turned off and on; the defaults are PowerCut and
// PowerOn. PowerOn does not start the node's daemon.
func (p *Power) Handle(off, on func(*Node) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.off, p.on = off, on
}

// Requests returns the requests to turn a node off or on, oldest first.
func (p *Power) Shots() []Shot {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.shots)
}

func (p *Power) close() {
	close(p.closed)
	p.socket.Close()
	p.busy.Wait()
}

func (p *Power) serve() {
	for {
		c, err := p.socket.Accept()
		if err != nil {
			return
		}
		p.busy.Go(func() {
			defer c.Close()
			var q fenceRequest
			if json.NewDecoder(c).Decode(&q) != nil {
				return
			}
			a, ok := p.carryOut(q)
			if ok {
				_ = json.NewEncoder(c).Encode(a)
			}
		})
	}
}

// carryOut executes a request. It returns false if the device does not answer.
func (p *Power) carryOut(q fenceRequest) (fenceAnswer, bool) {
	index := slices.IndexFunc(p.lab.nodes, func(n *Node) bool { return n.Name() == q.Target })
	change := q.Action == "off" || q.Action == "on"
	p.mu.Lock()
	b, off, on, shot := p.behaviours[q.Device], p.off, p.on, len(p.shots)
	if change {
		s := Shot{At: time.Now(), Device: q.Device, From: q.From, Target: q.Target, Action: q.Action}
		if index >= 0 {
			s.Boot = p.lab.nodes[index].presentBoot()
		}
		p.shots = append(p.shots, s)
	}
	p.mu.Unlock()
	if b.Hang {
		<-p.closed
		return fenceAnswer{}, false
	}
	select {
	case <-p.closed:
		return fenceAnswer{}, false
	case <-time.After(b.Delay):
	}
	if b.Fail {
		return fenceAnswer{Error: fmt.Sprintf("device %s is told to fail", q.Device)}, true
	}
	if q.Action == "list" || q.Action == "monitor" {
		var a fenceAnswer
		for _, n := range p.lab.nodes {
			a.Nodes = append(a.Nodes, n.Name())
		}
		return a, true
	}
	if index < 0 {
		return fenceAnswer{Error: fmt.Sprintf("device %s has no port %q", q.Device, q.Target)}, true
	}
	n := p.lab.nodes[index]
	var err error
	switch {
	case q.Action == "off":
		err = off(n)
	case q.Action == "on" && n.PID() == 0:
		if err = on(n); n.PID() != 0 {
			err = nil // another caller has turned it on
		}
	}
	if err != nil {
		return fenceAnswer{Error: err.Error()}, true
	}
	if change {
		p.mu.Lock()
		p.shots[shot].Done = time.Now()
		p.mu.Unlock()
	}
	return fenceAnswer{On: n.PID() != 0}, true
}

const powerVariable = "HAVEN_LAB_POWER"

// Exit codes of a fence agent.
const (
	fenceOK     = 0
	fenceFailed = 1
	fenceOff    = 2 // status: reachable, and the node is off
)

// fenceAgent is the program [FenceAgent].
func fenceAgent() int {
	words := map[string]string{"action": "reboot", "device": "lab"}
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		name, value, ok := strings.Cut(strings.TrimSpace(input.Text()), "=")
		if ok && !strings.HasPrefix(name, "#") {
			words[name] = strings.Trim(value, `"`)
		}
	}
	target := words["port"]
	for _, other := range []string{"plug", "nodename"} {
		if target == "" {
			target = words[other]
		}
	}
	from, _ := os.Hostname()
	ask := func(action string) (fenceAnswer, error) {
		return askPower(fenceRequest{Device: words["device"], From: from, Action: action, Target: target})
	}
	failed := func(err error) int {
		fmt.Fprintf(os.Stderr, "%s: %v\n", FenceAgent, err)
		return fenceFailed
	}
	switch action := words["action"]; action {
	case "metadata":
		fmt.Print(fenceMetadata)
		return fenceOK
	case "off", "on":
		if _, err := ask(action); err != nil {
			return failed(err)
		}
	case "reboot":
		if _, err := ask("off"); err != nil {
			return failed(err)
		}
		_, _ = ask("on")
	case "status":
		a, err := ask(action)
		if err != nil {
			return failed(err)
		}
		if !a.On {
			return fenceOff
		}
	case "list", "monitor":
		a, err := ask(action)
		if err != nil {
			return failed(err)
		}
		if action == "list" {
			for _, n := range a.Nodes {
				fmt.Printf("%s,%s\n", n, n)
			}
		}
	default:
		return failed(fmt.Errorf("unknown action %q", action))
	}
	return fenceOK
}

func askPower(q fenceRequest) (fenceAnswer, error) {
	var a fenceAnswer
	c, err := net.DialTimeout("unix", os.Getenv(powerVariable), fenceTime)
	if err != nil {
		return a, fmt.Errorf("reach the lab's power switch: %w", err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(fenceTime))
	if err := json.NewEncoder(c).Encode(q); err != nil {
		return a, err
	}
	if err := json.NewDecoder(c).Decode(&a); err != nil {
		if errors.Is(err, io.EOF) {
			err = errors.New("the lab has ended")
		}
		return a, err
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}

const fenceMetadata = `<?xml version="1.0" ?>
<resource-agent name="fence_lab" shortdesc="Power switch of a lab's nodes">
<longdesc>Cuts and restores the power of the nodes of a lab made of network namespaces.</longdesc>
<parameters>
	<parameter name="action" unique="0" required="1"><content type="string" default="reboot"/><shortdesc lang="en">Fencing action</shortdesc></parameter>
	<parameter name="port" unique="0" required="1"><content type="string"/><shortdesc lang="en">Name of the node</shortdesc></parameter>
	<parameter name="device" unique="0" required="0"><content type="string" default="lab"/><shortdesc lang="en">Name of the device's behaviour</shortdesc></parameter>
</parameters>
<actions>
	<action name="on" automatic="0"/>
	<action name="off"/>
	<action name="reboot"/>
	<action name="status"/>
	<action name="list"/>
	<action name="monitor"/>
	<action name="metadata"/>
</actions>
</resource-agent>
`
