package disk

import (
	"encoding/json"
	"io"
	"os/exec"
	"sync"
)

// probePhase is the progress of the newest probe of a disk.
type probePhase int

const (
	probeNone      probePhase = iota
	probeRequested            // the prober has not begun the probe, which says nothing about the disk
	probeWaiting
	probeAnswered
	probeFailed
)

// probeUpdate is the prober's message to its parent.
type probeUpdate struct {
	Path  string
	Phase probePhase
}

// serveProbes probes each path that it reads, concurrently, until the end of its input.
func serveProbes(in io.Reader, out io.Writer) {
	var mu sync.Mutex
	send := func(path string, phase probePhase) {
		mu.Lock()
		defer mu.Unlock()
		_ = json.NewEncoder(out).Encode(probeUpdate{path, phase}) // the parent may have exited
	}
	requests := json.NewDecoder(in)
	for {
		var path string
		if err := requests.Decode(&path); err != nil {
			return
		}
		go func() {
			send(path, probeWaiting)
			if err := probe(path); err != nil {
				send(path, probeFailed)
				return
			}
			send(path, probeAnswered)
		}()
	}
}

// prober runs at most one probe of each path at a time. None of its methods waits for a disk.
type prober interface {
	// begin starts a probe, unless the result of the previous one has not been collected.
	begin(path string)
	// collect returns the phase of the newest probe. It returns a result only once.
	collect(path string) probePhase
	close()
}

// childProber runs probes in a child process, which it starts when needed.
type childProber struct {
	mu       sync.Mutex
	requests io.WriteCloser        // nil if there is no child
	phases   map[string]probePhase // by path
}

func newChildProber() *childProber { return &childProber{phases: map[string]probePhase{}} }

func (p *childProber) begin(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.phases[path] != probeNone {
		return
	}
	if p.requests == nil {
		if err := p.startChild(); err != nil {
			p.phases[path] = probeFailed
			return
		}
	}
	p.phases[path] = probeRequested
	_ = json.NewEncoder(p.requests).Encode(path) // followChild notices a child that has exited
}

func (p *childProber) startChild() error {
	cmd, requests, updates, err := probeHelper.Start()
	if err != nil {
		return err
	}
	p.requests = requests
	go p.followChild(cmd, json.NewDecoder(updates))
	return nil
}

// followChild records the child's updates until the child exits. Its unfinished probes then have no result.
func (p *childProber) followChild(cmd *exec.Cmd, updates *json.Decoder) {
	var update probeUpdate
	for updates.Decode(&update) == nil {
		p.mu.Lock()
		p.phases[update.Path] = update.Phase
		p.mu.Unlock()
	}
	p.mu.Lock()
	p.requests.Close()
	p.requests = nil
	clear(p.phases)
	p.mu.Unlock()
	_ = cmd.Wait()
}

func (p *childProber) collect(path string) probePhase {
	p.mu.Lock()
	defer p.mu.Unlock()
	phase := p.phases[path]
	if phase == probeAnswered || phase == probeFailed {
		delete(p.phases, path)
	}
	return phase
}

func (p *childProber) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.requests != nil {
		p.requests.Close()
	}
}
