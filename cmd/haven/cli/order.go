package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
)

// WaitFlags holds the options --wait and --timeout.
type WaitFlags struct {
	Wait    bool
	Timeout time.Duration
}

// AddTo adds --wait and --timeout to cmd, and returns cmd.
func (w *WaitFlags) AddTo(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&w.Wait, "wait", false, "wait until the order has taken effect or failed")
	cmd.Flags().DurationVar(&w.Timeout, "timeout", time.Minute, "how long to wait; then exit code 124")
	return cmd
}

// ForceFlags holds --force, which overrides the pinning of a group to its node, and --yes, which accepts that a
// group is left without a node. They are separate so that skipping that prompt puts no data at risk.
type ForceFlags struct{ Force, yes bool }

// AddTo adds the flags that apply to verb to cmd, and returns cmd.
func (f *ForceFlags) AddTo(verb api.Verb, cmd *cobra.Command) *cobra.Command {
	also := "even if the owner has the only complete copy of the data"
	if verb == api.OrderMove {
		also += ", or a check that the group needs fails on the target"
	} else if verb.Forceable() {
		also += "; includes --yes"
		cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "even if no other node can run a group")
	}
	if verb.Forceable() {
		cmd.Flags().BoolVarP(&f.Force, "force", "F", false, also)
	}
	return cmd
}

// SendOrders sends all orders, then waits for each if asked to, and prints the results. The first
// failure sets the exit code. It uses before, the earlier status, to warn of groups that will
// stop.
func (env *Env) SendOrders(ctx context.Context, client *control.Client, w *WaitFlags, before api.Status,
	orders ...api.Order) error {
	if w.Timeout <= 0 {
		return Usagef("--timeout %v: expected a duration above 0, such as 30s", w.Timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	results, err := env.SubmitOrders(ctx, client, w, orders)
	if err != nil {
		return err
	}

	code := api.CodeOK
	for i, o := range orders {
		r := results[i]
		if w.Wait && r.Code == api.CodeOK && !r.Unchanged {
			var err error
			r, err = client.Wait(ctx, o, r)
			if err != nil {
				return err
			}
			if r.Code == api.CodeTimeout {
				r.Text = fmt.Sprintf("not done after %v: %s; the order stands", w.Timeout, r.Text)
			}
		}
		if r.Code == api.CodeOK {
			r = withConsequences(r, before, orders, i, w.Wait)
		}
		code = cmp.Or(code, r.Code)
		env.PrintOrderResult(o, r)
	}
	if code != api.CodeOK {
		return ExitCode(code)
	}
	return nil
}

// SubmitOrders sends the orders and returns the cluster's answers.
func (env *Env) SubmitOrders(ctx context.Context, client *control.Client, w *WaitFlags,
	orders []api.Order) ([]api.OrderResult, error) {
	results := make([]api.OrderResult, len(orders))
	for i, o := range orders {
		r, err := client.Order(ctx, o)
		if err != nil && AsError(err).Code == api.CodeTimeout && ctx.Err() != nil {
			return nil, Errorf(api.CodeTimeout,
				"%s was not answered within %v: it may still be carried out; see haven history",
				describeOrder(o, api.OrderResult{}), w.Timeout)
		}
		if err != nil {
			return nil, err
		}
		results[i] = r
	}
	return results, nil
}

// PrintOrderResult prints the result of an order. Without --json a refusal goes to standard error.
func (env *Env) PrintOrderResult(o api.Order, r api.OrderResult) {
	if env.JSON {
		env.PrintJSON(r)
		return
	}
	if r.Code != api.CodeOK {
		fmt.Fprintf(env.Err, "haven: %s\n", r.Text)
		return
	}
	env.Printf("%s\n", resultText(o, r))
	if r.Alone && r.Caveat == "" {
		env.Printf("stored on this node only: its peer is away\n")
	}
}

// resultText formats a result. A bare "done" would mislead: the order is stored, but may not have
// taken effect yet.
func resultText(o api.Order, r api.OrderResult) string {
	if r.Bare {
		return describeOrder(o, r) + ": ordered" + r.Caveat
	}
	return r.Text
}

// describeOrder describes an order, including the node that the cluster chose.
func describeOrder(o api.Order, r api.OrderResult) string {
	what := o.Group + o.Server + " " + cmp.Or(o.Node, r.Node)
	if what == " " {
		what = "of the whole cluster"
	}
	verb := string(o.Verb)
	if o.Verb == api.OrderConfirm {
		verb = "confirm-fenced"
	}
	return strings.Join(strings.Fields(verb+" "+what), " ")
}

// stoppedPinnedGroup returns the index of the pinned group that the order stops, or -1.
func stoppedPinnedGroup(s api.Status, o api.Order) int {
	return slices.IndexFunc(s.Groups, func(g api.GroupStatus) bool {
		return o.Verb == api.OrderStop && g.Name == o.Group && g.Pinned != ""
	})
}

// withConsequences appends the side effects of orders[which] to its result r. After a wait, r already
// describes most of them.
func withConsequences(r api.OrderResult, before api.Status, orders []api.Order, which int, waited bool) api.OrderResult {
	o := orders[which]
	add := func(text string) {
		r.Text = resultText(o, r) + text
		r.Bare = false
	}
	if stopping := health.WouldStop(before, orders, which); !waited && len(stopping) > 0 && o.Undo() != "" {
		add("; no other node can run " + strings.Join(stopping, ", ") + ": it stops; undo: " + health.Undo(o, r))
	}
	if failing := health.WouldFailCheck(before, orders, which); len(failing) > 0 && o.Undo() != "" {
		add("; a check fails on every other node for " + strings.Join(failing,
			", ") + ": haven check; undo: " + health.Undo(o, r))
	}
	if too := health.DependencyNote(before, o, r); !waited && !r.Unchanged && too != "" {
		add("; " + too)
	}
	if i := stoppedPinnedGroup(before, o); i >= 0 {
		add("; start it again on " + before.Groups[i].Owner + ", whose data is the newest: " + before.Groups[i].Pinned)
	}
	return r
}
