package ipvs

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/cluster/api"
	"haven/cmd/haven/cli"
	"haven/control"
	"haven/control/health"
	"haven/director/status"
	"haven/internal/phrase"
)

// serverTexts are the help texts of the orders for real servers.
var serverTexts = map[api.Verb]string{
	api.OrderDrain: `Gives a real server weight zero: it gets no new connections, and existing ones continue.
On the active director it shows how many are left, and returns when there are none, or when their
number has not fallen for a minute.

  haven ipvs drain 10.0.0.21:80            before work on it; undo: haven ipvs enable 10.0.0.21:80
  haven ipvs drain 10.0.0.21               every port of it, in every director
  haven ipvs drain 10.0.0.21 --director www` + orderPersistsText,
	api.OrderDisable: `Takes a real server out of the kernel's table at once, and drops its connections.

  haven ipvs disable 10.0.0.21:80          undo: haven ipvs enable 10.0.0.21:80` + orderPersistsText,
	api.OrderEnable: `Ends drain and disable: the server gets traffic while its checks pass.

  haven ipvs enable 10.0.0.21:80

This applies wherever the director runs. haven status lists drained and disabled servers.`,
}

// orderPersistsText ends the help texts of drain and disable.
const orderPersistsText = `

The override applies wherever the director runs, and survives a reboot of all nodes, until it
is undone or the server is taken out of the configuration.`

// serverOrderCommand returns the command for an order about real servers.
func serverOrderCommand(env *cli.Env, verb api.Verb, use, short string) *cobra.Command {
	var w cli.WaitFlags
	var name string
	cmd := w.AddWaitTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Long:              serverTexts[verb],
		Args:              cli.MinArgs(1, "which server?"),
		ValidArgsFunction: completeServers(env),
		RunE: func(cmd *cobra.Command, words []string) error {
			var orders []api.Order
			for _, word := range words {
				server, err := api.ParseServer(word)
				if err != nil {
					return cli.Usagef("%s: %v", cli.Name(cmd), err)
				}
				orders = append(orders, api.Order{Verb: verb, Server: server, Director: name})
			}

			return sendServerOrders(cmd.Context(), env, env.Dial(), &w, orders)
		},
	})
	cmd.Flags().StringVar(&name, "director", "", "only in this director; otherwise in every one that has the server")
	completeFlag := func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return completeDirectors(env)(cmd, nil, word)
	}
	if err := cmd.RegisterFlagCompletionFunc("director", completeFlag); err != nil {
		panic("haven: the flag was made above: " + err.Error())
	}
	return cmd
}

// sendServerOrders sends orders for real servers. Only the node with the IPVS table sees the
// connections, so on other nodes there is nothing to wait for.
func sendServerOrders(ctx context.Context, env *cli.Env, client *control.Client, w *cli.WaitFlags,
	orders []api.Order) error {
	ctx, cancel, err := w.Limit(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	before, err := client.Directors(ctx)
	if err != nil {
		return err
	}

	results, err := env.SubmitOrders(ctx, client, w, orders)
	if err != nil {
		return err
	}

	code := api.CodeOK
	for i, o := range orders {
		r := results[i]
		if r.Code == api.CodeOK {
			r.Text += scopeRemark(o, before)
		}
		if r.Code == api.CodeOK && w.Wait && !canObserve(o, before) {
			r.Text += "; not waiting, because " + before.Node + " does not see its connections"
		} else if r.Code == api.CodeOK && w.Wait {
			r, err = waitForServer(ctx, env, client, w, o, r)
			if err != nil {
				return err
			}
		}
		code = cmp.Or(code, r.Code)
		env.PrintOrderResult(o, r)
	}
	if code != api.CodeOK {
		return cli.ExitCode(code)
	}
	return nil
}

// serverInService is one real server in one service of this node.
type serverInService struct {
	director *status.Director
	server   status.Server
}

func (p serverInService) String() string { return p.server.Name() + " in " + p.director.Name }

// matchingServers returns the real servers on this node that an order affects.
func matchingServers(o api.Order, r control.DirectorReport) []serverInService {
	about := api.ServerOrders{{Director: o.Director, Server: o.Server, Want: api.OrderDrain}}
	var found []serverInService
	for i := range r.Directors {
		d := &r.Directors[i]
		for _, v := range d.Services {
			for _, s := range v.Servers {
				if _, ok := about.Of(d.Name, s.Address); ok {
					found = append(found, serverInService{d, s})
				}
			}
		}
	}
	return found
}

// scopeRemark returns a remark if an order affects several servers, or none.
func scopeRemark(o api.Order, r control.DirectorReport) string {
	var names []string
	for _, p := range matchingServers(o, r) {
		if name := p.String(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	switch {
	case len(names) == 0 && len(r.Directors) > 0:
		return fmt.Sprintf("; no director on %s has such a server now", r.Node)
	case len(names) > 1:
		return "; this affects " + strings.Join(names, ", ")
	}
	return ""
}

// canObserve reports whether this node sees the effect of an order.
func canObserve(o api.Order, r control.DirectorReport) bool {
	return slices.ContainsFunc(matchingServers(o, r), func(p serverInService) bool {
		return o.Verb == api.OrderEnable || p.director.Role.InTable()
	})
}

// defaultPollInterval is the polling interval of a wait: there is no event for a closed connection.
const defaultPollInterval = time.Second

// waitForServer polls this node's table until the order has taken effect, and prints the progress.
func waitForServer(ctx context.Context, env *cli.Env, client *control.Client, w *cli.WaitFlags,
	o api.Order, accepted api.OrderResult) (api.OrderResult, error) {
	ticker := time.NewTicker(cmp.Or(env.Host.PollInterval, defaultPollInterval))
	defer ticker.Stop()

	orderSeen := false // the director has shown the order at least once
	last := ""
	fewest := math.MaxInt // active connections so far
	idle := time.NewTimer(control.IdleTimeout)
	defer idle.Stop()
	if w.Timeout > 0 {
		idle.Stop()
	}
	for {
		r, err := client.Directors(ctx)
		if err != nil && ctx.Err() == nil {
			e := cli.AsError(err)
			return accepted, cli.Errorf(e.Code, "%s\nthe command remains in effect", e.Text)
		}
		if err == nil {
			found := matchingServers(o, r)
			ordered := slices.ContainsFunc(found, func(p serverInService) bool {
				return p.server.Ordered == string(o.Verb)
			})
			text, finished := orderProgress(o, r.Node, found)
			switch {
			case finished:
				return accepted.WithOutcome(api.CodeOK, text), nil
			case orderSeen && !ordered && o.Verb != api.OrderEnable:
				return accepted.WithOutcome(api.CodeError,
					fmt.Sprintf("%s is no longer %s: another command or a configuration change has overridden it (see haven history)",
						o.Server, health.PastParticiple(o.Verb))), nil
			}
			orderSeen = orderSeen || ordered
			if text != last {
				env.PrintStep(text)
			}
			last = text
			if active := activeConnections(found); active < fewest && w.Timeout == 0 {
				fewest = active
				idle.Reset(control.IdleTimeout)
			}
		}
		select {
		case <-ticker.C:
		case <-idle.C:
			return timedOut(w, o, accepted, last), nil
		case <-ctx.Done():
			if ctx.Err() == context.Canceled {
				return accepted, cli.Errorf(api.CodeError, "interrupted\nthe command remains in effect")
			}
			return timedOut(w, o, accepted, last), nil
		}
	}
}

// timedOut returns the result of a wait that has given up. pending is what it was waiting for.
func timedOut(w *cli.WaitFlags, o api.Order, accepted api.OrderResult, pending string) api.OrderResult {
	text := w.TimeoutText(cmp.Or(pending, "no status received yet"))
	if o.Verb == api.OrderDrain {
		text += "; to drop the remaining connections, run: haven ipvs disable " + o.Server
	}
	return accepted.WithOutcome(api.CodeTimeout, text)
}

func activeConnections(found []serverInService) (active int) {
	for _, p := range found {
		active += p.server.Active
	}
	return active
}

// pending reports whether an order has yet to take effect on the server.
func (p serverInService) pending(verb api.Verb) bool {
	s := p.server
	switch verb {
	case api.OrderDrain:
		getsTraffic := s.InTable && s.Weight > 0
		return s.Ordered == "" || s.Active > 0 || getsTraffic
	case api.OrderDisable:
		return s.Ordered != string(api.OrderDisable) || s.InTable
	}
	if s.Ordered != "" || s.State == status.ServerUnproven {
		return true
	}
	shouldServe := p.director.Role.InTable() && s.State == status.ServerUp
	serves := s.InTable && (s.Weight > 0 || s.Configured == 0)
	return shouldServe && !serves
}

// orderProgress describes the progress of an order, and reports whether it has taken effect.
func orderProgress(o api.Order, node string, found []serverInService) (text string, finished bool) {
	if len(found) == 0 {
		return fmt.Sprintf("%s is no longer in any director on %s", o.Server, node), true
	}
	active, inactive := activeConnections(found), 0
	var pending []string
	for _, p := range found {
		inactive += p.server.Inactive
		if name := p.String(); p.pending(o.Verb) && !slices.Contains(pending, name) {
			pending = append(pending, name)
		}
	}

	switch {
	case len(pending) > 0 && o.Verb == api.OrderDrain:
		return fmt.Sprintf("%s: %s left", strings.Join(pending, ", "), phrase.Count(active, "active connection")), false
	case len(pending) > 0 && o.Verb == api.OrderDisable:
		return fmt.Sprintf("%s: still in the table, with %s",
			strings.Join(pending, ", "), phrase.Count(active, "active connection")), false
	case len(pending) > 0:
		return fmt.Sprintf("%s: not in service yet", strings.Join(pending, ", ")), false
	case o.Verb == api.OrderDrain:
		text := o.Server + " is drained: no active connection is left"
		if inactive > 0 {
			text += fmt.Sprintf(" (%d closed ones are still tracked)", inactive)
		}
		return text, true
	case o.Verb == api.OrderDisable:
		return o.Server + " is disabled: it was removed from the IPVS table on " + node, true
	}

	for _, p := range found {
		if p.server.State != status.ServerUp {
			return fmt.Sprintf("%s is enabled, but down: %s", o.Server, cmp.Or(p.server.Reason, "its check fails")), true
		}
	}
	if !slices.ContainsFunc(found, func(p serverInService) bool { return p.director.Role.InTable() }) {
		return fmt.Sprintf("%s is enabled; %s is on standby and has no table", o.Server, node), true
	}
	return o.Server + " is in service", true
}

// liveDirectors returns this node's directors for completion, or none if no daemon answers.
func liveDirectors(env *cli.Env, cmd *cobra.Command) []status.Director {
	return cli.QueryForCompletion(env, cmd, (*control.Client).Directors).Directors
}
