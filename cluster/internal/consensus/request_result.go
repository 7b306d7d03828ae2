package consensus

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cluster/internal/state"
)

// RequestResult returns the answer to a request that is in the log.
func (l *Log) RequestResult(req *api.Request) *api.RequestResult {
	res := &api.RequestResult{Text: "done", Bare: true, Index: l.Applied, Node: req.Node, Alone: l.Alone()}
	if req.Verb == api.RequestMove && req.Node != "" {
		res.Text = fmt.Sprintf("moving %s to %s", req.Group, req.Node)
		res.Bare = false
	}
	if req.Loses != "" {
		res.Warn("; this loses " + req.Loses)
	}
	if i := slices.IndexFunc(l.State.Refused, func(r api.Refusal) bool { return r.ID == req.ID }); i >= 0 {
		refusal := l.State.Refused[i].Result
		return &refusal
	}
	switch req.Verb {
	case api.RequestConfig:
		res.Active = l.State.Digest == req.Digest
	case api.RequestDrain, api.RequestDisable, api.RequestEnable:
		res.Bare = false
		res.Unchanged = l.State.ChangedNothing(req.ID)
		res.Text = serverRequestReply(req, res.Unchanged)
	}
	if res.Alone {
		res.Warn("; stored on this node only, because its peer is offline")
	}
	return res
}

// serverRequestReply returns the reply to a request about a server.
func serverRequestReply(req *api.Request, unchanged bool) string {
	where := state.InDirector(req.Director)
	undo := api.UndoServer(req)
	switch {
	case unchanged && req.Verb == api.RequestDrain:
		return fmt.Sprintf("%s is already drained%s", req.Server, where)
	case unchanged && req.Verb == api.RequestDisable:
		return fmt.Sprintf("%s is already disabled%s", req.Server, where)
	case unchanged:
		return fmt.Sprintf("nothing to undo: no operator has drained or disabled %s%s", req.Server, where)
	case req.Verb == api.RequestDrain:
		return fmt.Sprintf("%s is drained%s: it gets no new connections, existing ones continue; undo: %s",
			req.Server, where, undo)
	case req.Verb == api.RequestDisable:
		return fmt.Sprintf("%s is disabled%s: it is removed from the IPVS table immediately; undo: %s", req.Server, where, undo)
	}
	return fmt.Sprintf("%s is enabled%s: it receives traffic while its checks pass", req.Server, where)
}
