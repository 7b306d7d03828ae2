package checks

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"haven/config"
	"haven/internal/process"
)

type shortRunner struct{}

func (shortRunner) Run(context.Context, process.Command) (process.Output, error) {
	return process.Output{}, fmt.Errorf("make a pipe: %w", syscall.EMFILE)
}

// TestProbeWithoutDescriptors: a probe that cannot begin takes no server down.
func TestProbeWithoutDescriptors(t *testing.T) {
	c := config.HealthCheck{Type: config.CheckExec, Command: []string{"/bin/true"}, Fall: 1, Rise: 1}
	p, err := Prepare(Target{Check: c}, Options{Programs: shortRunner{}})
	if err != nil {
		t.Fatal(err)
	}
	v, _ := runAttempt(t.Context(), p)
	s := state{health: Health{Known: true, Up: true}}
	if changed, _ := s.record(v, fullProbe, c, time.Now(), 0); changed || !s.health.Up || s.health.Unable == "" {
		t.Errorf("%+v after %+v", s.health, v)
	}
}
