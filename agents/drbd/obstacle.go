package drbd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents"
	"haven/internal/diag"
	"haven/problem"
)

// helperParameter names the program that the kernel runs for each handler. That program is drbdadm, which reads the
// whole configuration and then runs the handler's command in a shell.
const helperParameter = "/sys/module/drbd/parameters/usermode_helper"

// helperPath is the PATH that the kernel gives to that program.
var helperPath = []string{"/sbin", "/usr/sbin", "/bin", "/usr/bin"}

// handlerObstacle returns why the kernel cannot call the fence-peer handler of a resource. It finds nothing while
// drbdadm does not answer.
//
// An obstacle does not make the node ineligible, because a promotion needs no handler while the peer is connected. A
// mistake that was copied to both nodes would otherwise keep the group from running at all.
func (k *Kernel) handlerObstacle(ctx context.Context, resource string) (p problem.Problem, found bool) {
	conf, err := k.Conf(ctx)
	if isRefusal(err) {
		return refusalObstacle(err), true
	}
	r, defined := conf.Resource(resource)
	if !defined {
		return problem.Problem{}, false
	}
	return k.resourceObstacle(&r)
}

func refusalObstacle(err error) problem.Problem {
	message := diag.Of(err)
	p := newObstacle("drbdadm", message.Cause, "on that node, correct the error that this command prints: drbdadm dump")
	p.Output = message.Output
	return p
}

// resourceObstacle is handlerObstacle for a resource that drbdadm accepts.
func (k *Kernel) resourceObstacle(r *ConfResource) (p problem.Problem, found bool) {
	if r.Fencing() == noFencing || !r.hasOwnHandler() && k.suppliesHandler(r.Name) {
		return problem.Problem{}, false
	}
	if r.ignored {
		cause := fmt.Sprintf("drbdadm finds no section for the host %s in resource %s", k.hostname(), r.Name)
		return newObstacle(r.Name+" host", cause, `make the name after "on" in `+r.File+" match uname -n"), true
	}
	helper, err := k.finalHelper()
	if err == nil && !k.isDrbdadm(helper) {
		drbdadm, _ := k.findProgram("drbdadm")
		cause := fmt.Sprintf("the module parameter usermode_helper is %q instead of drbdadm", helper)
		fix := fmt.Sprintf("on that node, run: printf %s >%s\nremove usermode_helper from /etc/modprobe.d", drbdadm, helperParameter)
		return newObstacle("usermode_helper", cause, fix), true
	}
	program, _, _ := strings.Cut(r.fencePeerHandler(), " ")
	if cause := k.whyNotCallable(program); cause != "" {
		fix := "correct fence-peer in DRBD's configuration, or reinstall the program; this prints Haven's path: command -v haven"
		return newObstacle(r.Name+" program", "fence-peer: "+cause, fix), true
	}
	return problem.Problem{}, false
}

func newObstacle(part, cause, fix string) problem.Problem {
	return problem.Problem{
		Code:     agents.FailoverRisk,
		Part:     part,
		Level:    problem.Warn,
		Headline: cause + ", so DRBD cannot call its handler",
		Impact:   "without its peer, this node can neither become Primary nor continue to write",
		Fix:      fix,
	}
}

func (k *Kernel) isDrbdadm(path string) bool {
	return slices.Contains([]string{"drbdadm", "drbdadm-84"}, filepath.Base(path)) && k.isExecutable(path)
}

// whyNotCallable returns why the first word of a handler cannot be run, or "". Other words without a path may be
// commands of the shell.
func (k *Kernel) whyNotCallable(program string) string {
	isIn := func(dir string) bool { return k.isExecutable(filepath.Join(dir, program)) }
	if program == "haven" && !slices.ContainsFunc(helperPath, isIn) {
		return "haven is not in the kernel's PATH"
	}
	if !filepath.IsAbs(program) || k.isExecutable(program) {
		return ""
	}
	if _, err := os.Stat(k.path(program)); err != nil {
		return program + " was not found on this node"
	}
	return program + " is not executable"
}

// watchObstacle returns the headline of a resource's obstacle, or "". It calls RisksChanged when the obstacle appears,
// changes or ends.
func (a *Agent) watchObstacle(ctx context.Context, k *Kernel, resource string) string {
	p, _ := k.handlerObstacle(ctx, resource)
	stored, _ := a.obstacles.Swap(resource, p.Headline)
	previous, _ := stored.(string)
	if previous != p.Headline && a.RisksChanged != nil {
		a.RisksChanged()
	}
	return p.Headline
}
