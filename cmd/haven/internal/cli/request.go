package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/phrase"
)

// WaitFlags holds the options --no-wait, --timeout and --dry-run.
type WaitFlags struct {
	Wait    bool
	Timeout time.Duration // 0: as long as there is progress; see control.IdleTimeout
	DryRun  bool
	// Preparatory means that the requests only prepare a larger change, whose command prints its own result. Their results
	// are then printed only if they fail.
	Preparatory bool
	// Excused names groups that the command is not meant to bring up, so that they may stay down.
	Excused []string
}

// AddTo adds --no-wait, --timeout and --dry-run to cmd, and returns cmd.
func (w *WaitFlags) AddTo(cmd *cobra.Command) *cobra.Command {
	w.AddDryRunTo(cmd)
	return w.AddWaitTo(cmd)
}

// AddDryRunTo adds only --dry-run to cmd.
func (w *WaitFlags) AddDryRunTo(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&w.DryRun, "dry-run", "n", false, "show which groups would start, stop or move, and change nothing")
}

// AddWaitTo is AddTo without --dry-run, for a command that cannot stop a group.
func (w *WaitFlags) AddWaitTo(cmd *cobra.Command) *cobra.Command {
	// The cluster waits for a hook, so a hook that waited for the cluster would hang until its timeout.
	w.Wait = os.Getenv("HAVEN_HOOK") == ""

	flags := cmd.Flags()
	flags.BoolFunc("no-wait", "return as soon as the cluster has stored the command, without waiting for its effect", func(value string) error {
		noWait, err := strconv.ParseBool(value)
		w.Wait = !noWait
		return err
	})
	flags.DurationVar(&w.Timeout, "timeout", 0,
		"stop waiting after this time, and exit with 124 (default: after one minute without progress)")
	flags.BoolFuncP("wait", "w", "the default; for the habits of crmsh and pcs", w.setWait)
	flags.Lookup("wait").Hidden = true
	return cmd
}

// setWait handles --wait, and the --wait=SECONDS of pcs.
func (w *WaitFlags) setWait(value string) error {
	if seconds, err := strconv.Atoi(value); err == nil {
		value = strconv.Itoa(seconds) + "s"
	}
	w.Wait = value != "false"
	if value == "true" || value == "false" {
		return nil
	}
	timeout, err := time.ParseDuration(value)
	if err != nil {
		return errors.New("expected a number of seconds")
	}
	w.Timeout = timeout
	return nil
}

// Limit returns a context that ends after --timeout, if that was given. It fails for a negative timeout.
func (w *WaitFlags) Limit(ctx context.Context) (context.Context, context.CancelFunc, error) {
	if w.Timeout < 0 {
		return nil, nil, Usagef("--timeout %v: expected a duration above 0, such as 30s", w.Timeout)
	}
	if w.Timeout == 0 {
		return ctx, func() {}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	return ctx, cancel, nil
}

// TimeoutText returns the message for a wait that has timed out. pending is what the command was waiting for.
func (w *WaitFlags) TimeoutText(pending string) string {
	limit := "gave up waiting"
	if w.Timeout > 0 {
		limit = "timed out after " + phrase.Duration(w.Timeout)
	}
	return fmt.Sprintf("%s: %s\nthe command remains in effect", limit, pending)
}

// ForceFlags holds --force, which overrides the pinning of a group to its node, and --yes, which skips the
// confirmation of ConfirmEffects. They are separate so that skipping that prompt puts no data at risk.
type ForceFlags struct{ Force, yes bool }

// AddTo adds the flags that apply to verb to cmd, and returns cmd.
func (f *ForceFlags) AddTo(verb api.Verb, cmd *cobra.Command) *cobra.Command {
	also := "proceed even if the node that runs the group has the only up-to-date replica of the data, or runs the job of a timer"
	if verb == api.RequestMove {
		also += ", if a check that the group needs fails on the target, or if the target's replica has not caught up"
	} else if verb.Forceable() {
		also += "; implies --yes"
	}
	if mayStopGroups(verb) {
		cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
	}
	if verb.Forceable() {
		cmd.Flags().BoolVarP(&f.Force, "force", "F", false, also)
	}
	return cmd
}

// SendRequests sends all requests, waits for their effect while it shows any slow steps, and prints the results. The
// first failure sets the exit code. With --dry-run it prints only the prediction. before is the earlier status.
func (env *Env) SendRequests(ctx context.Context, client *control.Client, w *WaitFlags, before api.Status,
	requests ...api.Request) error {
	if w.DryRun {
		return env.printDryRun(ctx, client, before, requests)
	}
	var waiter *control.Waiter
	if w.Wait {
		var err error
		waiter, err = client.NewWaiter(ctx)
		if err != nil {
			return err
		}
		defer waiter.Close()
		waiter.Excused = w.Excused
	}
	ctx, cancel, err := w.Limit(ctx)
	if err != nil {
		return err
	}
	defer cancel()

	var later []api.Transition
	if before.Quorum {
		later = predictLater(ctx, client, w, requests)
	}
	results, err := env.SubmitRequests(ctx, client, w, requests)
	for i, r := range results {
		if requests[i].Verb == api.RequestMove && r.Code == api.CodeOK && !r.Unchanged {
			env.warnOfRisks(before, requests[i].Group, cmp.Or(r.Node, requests[i].Node))
		}
	}
	if err == nil && w.Wait {
		env.printOverrides(before, requests, results)
		results, err = env.awaitRequests(ctx, waiter, w, requests, results)
	}
	if err != nil || len(results) == 0 {
		return err
	}
	results[len(results)-1].Changes = later
	return env.printResults(w, before, requests, results)
}

// awaitRequests waits for the effect of the requests that the cluster has accepted, and shows any slow steps.
func (env *Env) awaitRequests(ctx context.Context, waiter *control.Waiter, w *WaitFlags, requests []api.Request,
	accepted []api.RequestResult) ([]api.RequestResult, error) {
	results, err := waiter.Wait(ctx, requests, accepted, env.PrintStep)
	for i, r := range results {
		if r.Code == api.CodeTimeout && accepted[i].Code == api.CodeOK {
			results[i].Text = w.TimeoutText(r.Text)
		}
	}
	return results, err
}

// predictLater returns what the requests will do after the command has returned: everything with --no-wait, and
// otherwise a delayed failback. The prediction is only informative, so predictLater returns nothing after an error.
func predictLater(ctx context.Context, client *control.Client, w *WaitFlags, requests []api.Request) []api.Transition {
	allowsFailback := func(req api.Request) bool { return req.Verb == api.RequestClear || req.Verb == api.RequestOnline }
	if w.Wait && !slices.ContainsFunc(requests, allowsFailback) {
		return nil
	}
	changes, _ := Predict(ctx, client, requests...)
	if w.Wait {
		return slices.DeleteFunc(changes, func(x api.Transition) bool { return x.After == nil })
	}
	return changes
}

// PrintStep shows the progress of a wait on standard error, unless the output is JSON.
func (env *Env) PrintStep(text string) {
	if !env.JSON {
		fmt.Fprintln(env.Err, text)
	}
}

// printResults prints the other groups that have changed, the result of each request, and what is yet to happen.
func (env *Env) printResults(w *WaitFlags, before api.Status, requests []api.Request, results []api.RequestResult) error {
	last := results[len(results)-1]
	for _, g := range last.Groups {
		isSubject := slices.ContainsFunc(requests, func(req api.Request) bool { return req.Group == g.Group })
		if !isSubject && !env.JSON {
			env.Printf("%s\n", g.Text)
		}
	}

	code := api.CodeOK
	for i, req := range requests {
		r := results[i]
		if r.Code == api.CodeOK && w.Preparatory {
			continue
		}
		if r.Code == api.CodeOK {
			r = withPinnedNote(r, before, req)
		}
		code = cmp.Or(code, r.Code)
		env.PrintRequestResult(req, r)
	}
	if code != api.CodeOK {
		return ExitCode(code)
	}
	env.PrintText("%s", describeChanges(last.Changes))
	return nil
}

// SubmitRequests sends the requests and returns the cluster's answers.
func (env *Env) SubmitRequests(ctx context.Context, client *control.Client, w *WaitFlags,
	requests []api.Request) ([]api.RequestResult, error) {
	results := make([]api.RequestResult, len(requests))
	for i, req := range requests {
		r, err := client.Request(ctx, req)
		if err != nil && AsError(err).Code == api.CodeTimeout && ctx.Err() != nil {
			return nil, Errorf(api.CodeTimeout,
				"no answer to %q within %v; the command may still take effect: check haven history",
				describeRequest(req, api.RequestResult{}), w.Timeout)
		}
		if err != nil && ctx.Err() != nil {
			return nil, Errorf(api.CodeError, "interrupted; the command may still take effect: check haven history")
		}
		if err != nil {
			return nil, err
		}
		results[i] = r
	}
	return results, nil
}

// PrintRequestResult prints the result of a request. Without --json a refusal goes to standard error.
func (env *Env) PrintRequestResult(req api.Request, r api.RequestResult) {
	if env.JSON {
		env.PrintJSON(r)
		return
	}
	if r.Code != api.CodeOK {
		fmt.Fprintf(env.Err, "haven: %s\n", r.Text)
		return
	}
	env.Printf("%s\n", resultText(req, r))
	if r.Alone && r.Caveat == "" {
		env.Printf("stored on this node only: its peer is offline\n")
	}
}

// resultText formats a result. A bare "done" would mislead: the request is stored, but may not have
// taken effect yet.
func resultText(req api.Request, r api.RequestResult) string {
	if r.Bare && req.Verb == api.RequestReady {
		return "ending maintenance of " + cmp.Or(req.Group, req.Node, r.Node, "the whole cluster") + r.Caveat
	}
	if r.Bare {
		return describeRequest(req, r) + ": accepted" + r.Caveat
	}
	return r.Text
}

// describeRequest describes a request, including the node that the cluster chose.
func describeRequest(req api.Request, r api.RequestResult) string {
	switch req.Verb {
	case api.RequestStopAll:
		return "cluster stop --all"
	case api.RequestStartAll:
		return "cluster start --all"
	}
	if req.Verb.IsForOneResource() {
		return req.DescribeForResource()
	}
	what := req.Group + req.Server + " " + cmp.Or(req.Node, r.Node)
	if what == " " {
		what = "of the whole cluster"
	}
	verb := string(req.Verb)
	if req.Verb == api.RequestConfirm {
		verb = "confirm-fenced"
	}
	return strings.Join(strings.Fields(verb+" "+what), " ")
}

// withPinnedNote adds to the result of a stop where the group must be started again, if only its owner has the
// newest data.
func withPinnedNote(r api.RequestResult, before api.Status, req api.Request) api.RequestResult {
	for _, g := range before.Groups {
		if req.Verb == api.RequestStop && g.Name == req.Group && g.Pinned != "" {
			r.Text = resultText(req, r) + "; start it again on " + g.Owner + ", which has the newest data: " + g.Pinned
			r.Bare = false
		}
	}
	return r
}
