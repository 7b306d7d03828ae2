package ipvs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"haven/internal/phrase"
	"haven/internal/process"
)

// Module is the kernel module of IPVS itself, as a MissingError names it.
const Module = "ip_vs"

// MissingError means that the kernel lacks IPVS or a scheduler. Nothing was
// changed.
type MissingError struct {
	Module string // ip_vs, ip_vs_mh
	Reason error  // why the module could not be loaded; nil: loading succeeded, but the module is still missing
}

// Error names the missing module and says how to get it.
func (e *MissingError) Error() string {
	what := "this node's kernel has no IPVS"
	if scheduler, ok := strings.CutPrefix(e.Module, "ip_vs_"); ok {
		what = fmt.Sprintf("this node's kernel has no IPVS scheduler %q", scheduler)
	}
	reason := "the module was loaded, but IPVS is not responding"
	if e.Reason != nil {
		reason = strings.TrimPrefix(e.Reason.Error(), "modprobe: FATAL: ")
	}
	if !strings.Contains(reason, e.Module) {
		reason = fmt.Sprintf("module %s: %s", e.Module, reason)
	}
	return fmt.Sprintf("%s: %s; it comes with the distribution's kernel package; in a container, load it on the host",
		what, reason)
}

// Unwrap returns Reason, which may be nil.
func (e *MissingError) Unwrap() error { return e.Reason }

// modprobe loads a module and its dependencies.
func modprobe(ctx context.Context, module string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	program := cmp.Or(process.Find("modprobe"), "modprobe") // a daemon's PATH may not include sbin
	cmd := exec.CommandContext(ctx, program, module)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	text := strings.Join(strings.Fields(string(out)), " ")
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("modprobe is not installed (Debian package kmod)")
	case ctx.Err() != nil:
		return fmt.Errorf("modprobe %s timed out: %w", phrase.Shell(module), ctx.Err())
	case err != nil && text != "":
		return errors.New(text)
	case err != nil:
		return fmt.Errorf("modprobe %s: %w", phrase.Shell(module), err)
	}
	return nil
}
