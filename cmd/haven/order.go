package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
)

// waitFlags holds the options --wait and --timeout.
type waitFlags struct {
	wait    bool
	timeout time.Duration
}

// AddTo adds --wait and --timeout to cmd, and returns cmd.
func (w *waitFlags) AddTo(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&w.wait, "wait", false, "wait until the order has taken effect or failed")
	cmd.Flags().DurationVar(&w.timeout, "timeout", time.Minute, "how long to wait; then exit code 124")
	return cmd
}

// forceFlags holds --force, which overrides the pinning of a group to its node, and --yes, which accepts that a
// group is left without a node. They are separate so that skipping that prompt puts no data at risk.
type forceFlags struct{ force, yes bool }

// AddTo adds the flags that apply to verb to cmd, and returns cmd.
func (f *forceFlags) AddTo(verb api.Verb, cmd *cobra.Command) *cobra.Command {
	also := "even if the owner has the only complete copy of the data"
	if verb == api.OrderMove {
		also += ", or a check that the group needs fails on the target"
	} else if verb.Forceable() {
		also += "; includes --yes"
		cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "even if no other node can run a group")
	}
	if verb.Forceable() {
		cmd.Flags().BoolVarP(&f.force, "force", "F", false, also)
	}
	return cmd
}

// sendOrders sends all orders, then waits for each if asked to, and prints the results. The first
// failure sets the exit code. It uses before, the earlier status, to warn of groups that will
// stop.
func (env *Env) sendOrders(ctx context.Context, client *control.Client, w *waitFlags, before api.Status, orders ...api.Order) error {
	if w.timeout <= 0 {
		return Usagef("--timeout %v: expected a duration above 0, such as 30s", w.timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, w.timeout)
	defer cancel()
	results, err := env.SubmitOrders(ctx, client, w, orders)
	if err != nil {
		return err
	}
	code := api.CodeOK
	for i, o := range orders {
		r := results[i]
		if w.wait && r.Code == api.CodeOK && !r.Unchanged {
			var err error
			r, err = client.Wait(ctx, o, r)
			if err != nil {
				return err
			}
			if r.Code == api.CodeTimeout {
				r.Text = fmt.Sprintf("not done after %v: %s; the order stands", w.timeout, r.Text)
			}
		}
		if r.Code == api.CodeOK {
			r = withConsequences(r, before, orders, i, w.wait)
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
func (env *Env) SubmitOrders(ctx context.Context, client *control.Client, w *waitFlags, orders []api.Order) ([]api.OrderResult, error) {
	results := make([]api.OrderResult, len(orders))
	for i, o := range orders {
		r, err := client.Order(ctx, o)
		if err != nil && asError(err).Code == api.CodeTimeout && ctx.Err() != nil {
			return nil, Errorf(api.CodeTimeout, "%s was not answered within %v: it may still be carried out; see haven history",
				describeOrder(o, api.OrderResult{}), w.timeout)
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

// findGroup resolves GROUP or GROUP/RESOURCE. Groups from a haresources file are named after
// addresses, so their names may contain slashes.
func findGroup(s api.Status, word string) (group api.GroupStatus, resource string, err error) {
	byName := func(name string) (api.GroupStatus, bool) {
		i := slices.IndexFunc(s.Groups, func(g api.GroupStatus) bool { return g.Name == name })
		if i < 0 {
			return api.GroupStatus{}, false
		}
		return s.Groups[i], true
	}
	if g, ok := byName(word); ok {
		return g, "", nil
	}
	for i := range word {
		if word[i] != '/' {
			continue
		}
		g, ok := byName(word[:i])
		if !ok {
			continue
		}
		for _, r := range g.Resources {
			if r.Name == word[i+1:] {
				return g, r.Name, nil
			}
		}
	}
	return group, "", unknownGroupError(s, word)
}

func unknownGroupError(s api.Status, word string) error {
	var names, holders []string
	for _, g := range s.Groups {
		names = append(names, g.Name)
		for _, r := range g.Resources {
			if r.Name == word {
				holders = append(holders, g.Name+"/"+r.Name)
			}
		}
		if strings.HasPrefix(word, g.Name+"/") {
			members := make([]string, len(g.Resources))
			for i, r := range g.Resources {
				members[i] = r.Name
			}
			return Errorf(api.CodeNoSuch, "group %s has no resource %s: it has %s", g.Name, word[len(g.Name)+1:], strings.Join(members, ", "))
		}
	}
	isNode := slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == word })
	switch {
	case isNode:
		return Errorf(api.CodeNoSuch, "there is no group %s: it is a node (haven node list %[1]s)", word)
	case len(holders) > 0:
		return Errorf(api.CodeNoSuch, "there is no group %s: it is a resource, %s", word, strings.Join(holders, " and "))
	case len(names) == 0:
		return Errorf(api.CodeNoSuch, "there is no group %s: the cluster has none", word)
	}
	return Errorf(api.CodeNoSuch, "there is no group %s: choose from %s", word, strings.Join(names, ", "))
}

// CheckNode returns an error that lists the nodes if none has that name.
func CheckNode(s api.Status, name string) error {
	var names []string
	for _, n := range s.Nodes {
		if n.Name == name {
			return nil
		}
		names = append(names, n.Name)
	}
	return Errorf(api.CodeNoSuch, "there is no node %s: choose from %s", name, strings.Join(names, ", "))
}

// findWholeGroup resolves the name of a group, and rejects GROUP/RESOURCE.
func findWholeGroup(s api.Status, verb api.Verb, word string) (api.GroupStatus, error) {
	g, resource, err := findGroup(s, word)
	if err == nil && resource != "" {
		err = Usagef("this order applies only to a whole group: haven resource %s %s", verb, g.Name)
	}
	return g, err
}

// asError converts err to a control.Error, by default with CodeError.
func asError(err error) *control.Error {
	var e *control.Error
	if errors.As(err, &e) {
		return e
	}
	return &control.Error{Code: api.CodeError, Text: err.Error()}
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
		add("; a check fails on every other node for " + strings.Join(failing, ", ") + ": haven check; undo: " + health.Undo(o, r))
	}
	if too := health.StopsToo(before, o, r); !waited && !r.Unchanged && too != "" {
		add("; " + too)
	}
	if i := stoppedPinnedGroup(before, o); i >= 0 {
		add("; start it again on " + before.Groups[i].Owner + ", whose data is the newest: " + before.Groups[i].Pinned)
	}
	return r
}
