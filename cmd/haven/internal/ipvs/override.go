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

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/control"
	"haven/control/health"
	"haven/internal/phrase"
)

var serverHelp = map[api.Verb]string{api.RequestDrain: drainHelp, api.RequestDisable: disableHelp, api.RequestEnable: enableHelp}

var serverExamples = map[api.Verb]string{
	api.RequestDrain: `  haven ipvs drain 10.0.0.21:80    # undo: haven ipvs enable 10.0.0.21:80
  haven ipvs drain 10.0.0.21       # all its ports, in every director
  haven ipvs drain 10.0.0.21 --director www`,
	api.RequestDisable: "  haven ipvs disable 10.0.0.21:80    # undo: haven ipvs enable 10.0.0.21:80",
	api.RequestEnable:  "  haven ipvs enable 10.0.0.21:80",
}

// serverRequestCommand returns the command for a request about real servers.
func serverRequestCommand(env *cli.Env, verb api.Verb, use, short string) *cobra.Command {
	var w cli.WaitFlags
	var name string
	cmd := w.AddWaitTo(&cobra.Command{
		Use:               use,
		Short:             short,
		Long:              serverHelp[verb],
		Example:           serverExamples[verb],
		Args:              cli.MinArgs(1, "which server?"),
		ValidArgsFunction: completeServers(env),
		RunE: func(cmd *cobra.Command, words []string) error {
			var requests []api.Request
			for _, word := range words {
				server, err := api.ParseServer(word)
				if err != nil {
					return cli.Usagef("%s: %v", cli.Name(cmd), err)
				}
				requests = append(requests, api.Request{Verb: verb, Server: server, Director: name})
			}

			return sendServerOverrides(cmd.Context(), env, env.Dial(), &w, requests)
		},
	})
	cmd.Flags().StringVar(&name, "director", "", "act only on the director with this `name` (default: all that have the server)")
	completeFlag := func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
		return completeDirectors(env)(cmd, nil, word)
	}
	if err := cmd.RegisterFlagCompletionFunc("director", completeFlag); err != nil {
		panic("haven: the flag was made above: " + err.Error())
	}
	return cmd
}

// sendServerOverrides sends requests for real servers. Only the node with the IPVS table sees the
// connections, so on other nodes there is nothing to wait for.
func sendServerOverrides(ctx context.Context, env *cli.Env, client *control.Client, w *cli.WaitFlags,
	requests []api.Request) error {
	ctx, cancel, err := w.Limit(ctx)
	if err != nil {
		return err
	}
	defer cancel()
	before, err := client.Directors(ctx)
	if err != nil {
		return err
	}

	results, err := env.SubmitRequests(ctx, client, w, requests)
	if err != nil {
		return err
	}

	code := api.CodeOK
	for i, req := range requests {
		r := results[i]
		if r.Code == api.CodeOK {
			r.Text += scopeRemark(req, before)
		}
		if r.Code == api.CodeOK && w.Wait && !canObserve(req, before) {
			r.Text += "; not waiting, because " + before.Node + " is not the active director for this server"
		} else if r.Code == api.CodeOK && w.Wait {
			r, err = waitForServer(ctx, env, client, w, req, r)
			if err != nil {
				return err
			}
		}
		code = cmp.Or(code, r.Code)
		env.PrintRequestResult(req, r)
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

// matchingServers returns the real servers on this node that a request affects.
func matchingServers(req api.Request, r control.DirectorReport) []serverInService {
	about := api.ServerOverrides{{Director: req.Director, Server: req.Server, Want: api.RequestDrain}}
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

// scopeRemark returns a remark if a request affects several servers, or none.
func scopeRemark(req api.Request, r control.DirectorReport) string {
	var names []string
	for _, p := range matchingServers(req, r) {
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

// canObserve reports whether this node sees the effect of a request.
func canObserve(req api.Request, r control.DirectorReport) bool {
	return slices.ContainsFunc(matchingServers(req, r), func(p serverInService) bool {
		return req.Verb == api.RequestEnable || p.director.Role.InTable()
	})
}

// defaultPollInterval is the polling interval of a wait: there is no event for a closed connection.
const defaultPollInterval = time.Second

// waitForServer polls this node's table until the request has taken effect, and prints the progress.
func waitForServer(ctx context.Context, env *cli.Env, client *control.Client, w *cli.WaitFlags,
	req api.Request, accepted api.RequestResult) (api.RequestResult, error) {
	ticker := time.NewTicker(cmp.Or(env.Host.PollInterval, defaultPollInterval))
	defer ticker.Stop()

	requestSeen := false // the director has shown the request at least once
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
			found := matchingServers(req, r)
			requested := slices.ContainsFunc(found, func(p serverInService) bool {
				return p.server.Override == string(req.Verb)
			})
			text, finished := requestProgress(req, r.Node, found)
			switch {
			case finished:
				return accepted.WithOutcome(api.CodeOK, text), nil
			case requestSeen && !requested && req.Verb != api.RequestEnable:
				return accepted.WithOutcome(api.CodeError,
					fmt.Sprintf("%s is no longer %s: another command or a configuration change has overridden it (see haven history)",
						req.Server, health.PastParticiple(req.Verb))), nil
			}
			requestSeen = requestSeen || requested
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
			return timedOut(w, req, accepted, last), nil
		case <-ctx.Done():
			if ctx.Err() == context.Canceled {
				return accepted, cli.Errorf(api.CodeError, "interrupted\nthe command remains in effect")
			}
			return timedOut(w, req, accepted, last), nil
		}
	}
}

// timedOut returns the result of a wait that has given up. pending is what the command was waiting for.
func timedOut(w *cli.WaitFlags, req api.Request, accepted api.RequestResult, pending string) api.RequestResult {
	text := w.TimeoutText(cmp.Or(pending, "no status received yet"))
	if req.Verb == api.RequestDrain {
		text += "; to drop the remaining connections, run: haven ipvs disable " + phrase.Shell(req.Server)
	}
	return accepted.WithOutcome(api.CodeTimeout, text)
}

func activeConnections(found []serverInService) (active int) {
	for _, p := range found {
		active += p.server.Active
	}
	return active
}

// pending reports whether a request has yet to take effect on the server.
func (p serverInService) pending(verb api.Verb) bool {
	s := p.server
	switch verb {
	case api.RequestDrain:
		getsTraffic := s.InTable && s.Weight > 0
		return s.Override == "" || s.Active > 0 || getsTraffic
	case api.RequestDisable:
		return s.Override != string(api.RequestDisable) || s.InTable
	}
	if s.Override != "" || s.State == status.ServerUnproven {
		return true
	}
	shouldServe := p.director.Role.InTable() && s.State == status.ServerUp
	serves := s.InTable && (s.Weight > 0 || s.Configured == 0)
	return shouldServe && !serves
}

// requestProgress describes the progress of a request, and reports whether it has taken effect.
func requestProgress(req api.Request, node string, found []serverInService) (text string, finished bool) {
	if len(found) == 0 {
		return fmt.Sprintf("%s is no longer in any director on %s", req.Server, node), true
	}
	active, inactive := activeConnections(found), 0
	var pending []string
	for _, p := range found {
		inactive += p.server.Inactive
		if name := p.String(); p.pending(req.Verb) && !slices.Contains(pending, name) {
			pending = append(pending, name)
		}
	}

	switch {
	case len(pending) > 0 && req.Verb == api.RequestDrain:
		return fmt.Sprintf("%s: %s left", strings.Join(pending, ", "), phrase.Count(active, "active connection")), false
	case len(pending) > 0 && req.Verb == api.RequestDisable:
		return fmt.Sprintf("%s: still in the IPVS table, with %s",
			strings.Join(pending, ", "), phrase.Count(active, "active connection")), false
	case len(pending) > 0:
		return fmt.Sprintf("%s: not in service yet", strings.Join(pending, ", ")), false
	case req.Verb == api.RequestDrain:
		text := req.Server + " is drained: no active connection is left"
		if inactive > 0 {
			text += fmt.Sprintf(" (the kernel still tracks %d closed ones)", inactive)
		}
		return text, true
	case req.Verb == api.RequestDisable:
		return req.Server + " is disabled: it was removed from the IPVS table on " + node, true
	}

	for _, p := range found {
		if p.server.State != status.ServerUp {
			return fmt.Sprintf("%s is enabled, but down: %s", req.Server, cmp.Or(p.server.Reason, "its check fails")), true
		}
	}
	if !slices.ContainsFunc(found, func(p serverInService) bool { return p.director.Role.InTable() }) {
		return fmt.Sprintf("%s is enabled; %s is a standby and has no IPVS table", req.Server, node), true
	}
	return req.Server + " is in service", true
}

// liveDirectors returns this node's directors for completion, or none if no daemon answers.
func liveDirectors(env *cli.Env, cmd *cobra.Command) []status.Director {
	return cli.QueryForCompletion(env, cmd, (*control.Client).Directors).Directors
}
