package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// prober probes a service repeatedly, as a client would.
type prober struct {
	target      string // the address or command, for messages
	probe       func(context.Context) error
	maxInFlight int // limit on concurrent probes

	mu      sync.Mutex
	samples []sample
}

type sample struct {
	at  time.Time // when the probe started
	err error
}

// Interval is the time between two probes, and so the precision of an Outage.
const Interval = 100 * time.Millisecond

// probeTimeout is the timeout of a probe, and how long a service must answer to count as back.
const probeTimeout = time.Second

// tcpProber returns a prober that connects to an address or address:port. Without a port, a
// refused connection counts as an answer: the address is up.
func tcpProber(address string) *prober {
	target := address
	anyPort := false
	if !hasPort(address) {
		target = net.JoinHostPort(strings.Trim(address, "[]"), "9")
		anyPort = true
	}
	return &prober{target: address, maxInFlight: 20, probe: func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", target)
		if anyPort && errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		}
		if err == nil {
			conn.Close()
		}
		return err
	}}
}

func hasPort(address string) bool {
	_, _, err := net.SplitHostPort(address)
	return err == nil
}

// commandProber returns a prober that runs a command. Exit code 0 counts as an answer.
func commandProber(text string) *prober {
	return &prober{target: text, maxInFlight: 1, probe: func(ctx context.Context) error {
		command := exec.CommandContext(ctx, "/bin/sh", "-c", text)
		command.WaitDelay = probeTimeout
		var out firstBytes
		command.Stdout = &out
		command.Stderr = &out
		if err := command.Run(); err != nil {
			return fmt.Errorf("%w: %s", err, strings.Join(strings.Fields(string(out)), " "))
		}
		return nil
	}}
}

// maxProbeOutput is how many bytes of a command's output are kept for a message.
const maxProbeOutput = 4096

// firstBytes is a writer that drops all but the first maxProbeOutput bytes.
type firstBytes []byte

func (f *firstBytes) Write(b []byte) (int, error) {
	*f = append(*f, b[:min(len(b), maxProbeOutput-len(*f))]...)
	return len(b), nil
}

func (p *prober) probeOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return p.probe(ctx)
}

// run probes until ctx ends.
func (p *prober) run(ctx context.Context) {
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	slots := make(chan struct{}, p.maxInFlight)
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		select {
		case slots <- struct{}{}:
		default:
			continue
		}
		inFlight.Go(func() {
			defer func() { <-slots }()
			t := sample{at: time.Now()}
			t.err = p.probeOnce(ctx)
			if ctx.Err() != nil {
				return // cancelled
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			p.samples = append(p.samples, t)
		})
	}
}

// Outage is an interruption of the service, as clients see it.
type Outage struct {
	// Duration is the downtime in nanoseconds: from the first failed probe to the first successful one after the last
	// failure.
	Duration time.Duration `json:"duration"`
	// Failed is the number of probes that have failed.
	Failed int `json:"failed"`
	// Probes is the number of all probes.
	Probes int `json:"probes"`
	// Reason says why the last failed probe has failed.
	Reason string `json:"reason,omitempty"`
	// Connections is present after a move if --at names a port, unless the group has moved to the node of the drill.
	Connections *Connections `json:"connections,omitempty"`

	ended bool // the service has answered for a while since
}

// outageSince summarises the probes started at or after begin.
func (p *prober) outageSince(begin time.Time) (o Outage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	slices.SortFunc(p.samples, func(a, b sample) int { return a.at.Compare(b.at) })
	first := time.Time{}
	last := begin
	back := time.Time{}
	for _, t := range p.samples {
		switch {
		case t.at.Before(begin):
			continue
		case t.err != nil:
			o.Failed++
			if first.IsZero() {
				first = t.at
			}
			last = t.at
			back = time.Time{}
			o.Reason = t.err.Error()
		case back.IsZero():
			back = t.at
		}
		o.Probes++
		o.ended = t.err == nil && t.at.Sub(last) >= probeTimeout
	}
	if !first.IsZero() {
		o.Duration = cmp.Or(back, last).Sub(first)
	}
	return o
}

// String describes the outage for operators.
func (o Outage) String() string {
	text := fmt.Sprintf("%v downtime (%d of %d probes failed)", o.Duration.Round(10*time.Millisecond), o.Failed, o.Probes)
	if o.Failed == 0 {
		text = fmt.Sprintf("no downtime (all %d probes succeeded)", o.Probes)
	}
	if o.Connections != nil {
		text += "; " + o.Connections.String()
	}
	return text
}
