package server

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/control/internal/wire"
)

func (s *Server) serveTestAlerts(w http.ResponseWriter, r *http.Request, t control.AlertTest) {
	if s.alertTest == nil {
		s.respond(w, nil, control.NotFound("this daemon has no alerts"))
		return
	}
	tested, err := s.alertTest(r.Context(), t.Name, requester(r.Context()))
	s.respond(w, tested, err)
}

// maxApplySize is the size limit of an ApplyRequest as JSON, in bytes: the largest file, with some escaping.
const maxApplySize = 2*config.MaxFileSize + 64<<10

func (s *Server) serveApply(w http.ResponseWriter, r *http.Request, a control.ApplyRequest) {
	applied, err := s.daemon.Apply(r.Context(), requester(r.Context()), a)
	s.respondToRequest(w, r, applied, err, "apply "+a.File)
}

func (s *Server) serveDatabase(w http.ResponseWriter, r *http.Request, request control.DatabaseRequest) {
	answer, err := s.daemon.Database(r.Context(), request)
	if request.Action != control.DatabaseProgress {
		s.log.Info("api: "+string(request.Action)+" this node's database", "group", request.Group,
			"by", requester(r.Context()), "error", err)
	}
	s.respond(w, answer, err)
}

func (s *Server) serveDiagnose(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, http.StatusOK, s.daemon.Diagnose(r.Context(), r.FormValue("files") != ""))
}

func (s *Server) serveRehearse(w http.ResponseWriter, r *http.Request, request control.RehearsalRequest) {
	if request.ID == "" {
		writeError(w, http.StatusBadRequest, api.CodeUsage, "a rehearsal requires an id")
		return
	}
	writeJSON(w, http.StatusOK, s.daemon.Rehearse(r.Context(), request))
}

func (s *Server) serveInvite(w http.ResponseWriter, r *http.Request) {
	invitation, err := s.daemon.Invite(r.Context(), requester(r.Context()), r.FormValue("witness") == "true")
	s.respond(w, invitation, err)
}

func (s *Server) serveLeave(w http.ResponseWriter, r *http.Request) {
	result, err := s.daemon.Leave(r.Context(), requester(r.Context()))
	s.respondToRequest(w, r, result, err, "leave")
}

// serveMetrics serves the metrics in Prometheus' text format.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	if s.metrics == nil {
		writeError(w, http.StatusNotFound, api.CodeNoSuch, "this daemon has no metrics")
		return
	}
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wire.QueryTimeout))
	s.metrics.ServeHTTP(w, r)
}

func (s *Server) serveVolume(w http.ResponseWriter, r *http.Request, request control.VolumeRequest) {
	reply, err := s.daemon.Volume(r.Context(), request)
	s.respond(w, reply, err)
}

func (s *Server) serveCopyFiles(w http.ResponseWriter, r *http.Request, request control.FilesRequest) {
	request.By = requester(r.Context())
	result, err := s.daemon.CopyFiles(r.Context(), request)
	s.respond(w, result, err)
}

func (s *Server) serveInstances(w http.ResponseWriter, r *http.Request, request control.InstanceRequest) {
	request.By = requester(r.Context())
	result, err := s.daemon.ChangeInstances(r.Context(), request)
	s.respond(w, result, err)
}

func (s *Server) serveRotateKey(w http.ResponseWriter, r *http.Request) {
	// The rotation continues without the client: a lost ssh session should not leave two keys behind.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), wire.RotateTimeout)
	defer cancel()
	w.Header().Set("Content-Type", "application/jsonl")
	connection := http.NewResponseController(w)
	send := func(line control.RotateEvent) { // fails only if the client has gone
		connection.SetWriteDeadline(time.Now().Add(wire.WriteTimeout))
		_ = json.NewEncoder(w).Encode(line)
		_ = connection.Flush()
	}
	progress := func(text string) { send(control.RotateEvent{Progress: text}) }
	done, err := s.daemon.RotateKey(ctx, requester(r.Context()), r.FormValue("force") == "true", progress)
	if err == nil {
		send(control.RotateEvent{Done: &done})
		return
	}
	refusal, ok := errors.AsType[*control.Error](err)
	if !ok {
		refusal = &control.Error{Code: api.CodeError, Text: err.Error()}
	}
	send(control.RotateEvent{Error: refusal})
}

func (s *Server) serveRequest(w http.ResponseWriter, r *http.Request, req api.Request) {
	if !req.Verb.Known() || req.Verb == api.RequestConfig || req.Verb == api.RequestReplace {
		// A configuration has its own route, which validates the file.
		writeError(w, http.StatusBadRequest, api.CodeUsage, fmt.Sprintf("unknown command %q", req.Verb))
		return
	}

	if req.DryRun {
		req = api.DryRunOf(req)
	}
	// A client must not set the fields that the daemon fills in.
	req.By = requester(r.Context())
	req.Config = nil
	req.Digest = ""
	req.Source = ""
	req.Base = ""
	req.Origin = ""
	req.Summary = nil
	req.Ends = 0
	req.MissingDependencies = nil
	if req.ID == "" {
		req.ID = rand.Text()
	}
	result, err := s.daemon.Request(r.Context(), req)
	s.respondToRequest(w, r, result, err, fmt.Sprintf("order %s %s", req.Verb, requestTarget(req)))
}

func requestTarget(req api.Request) string {
	switch {
	case req.Group != "":
		return req.Group
	case req.Node != "":
		return req.Node
	case req.Server != "":
		return strings.TrimSpace(req.Server + " " + req.Director)
	}
	return "the cluster"
}

func (s *Server) serveReload(w http.ResponseWriter, r *http.Request) {
	result, err := s.daemon.Reload(r.Context(), requester(r.Context()), r.FormValue("force") == "true")
	s.respondToRequest(w, r, result, err, "reload")
}

func (s *Server) serveDiscardEdits(w http.ResponseWriter, r *http.Request) {
	result, err := s.daemon.DiscardEdits(r.Context())
	s.respondToRequest(w, r, result, err, "discard edits")
}

func (s *Server) serveConfigVersions(w http.ResponseWriter, _ *http.Request) {
	versions, err := s.daemon.ConfigVersions()
	s.respond(w, versions, err)
}

func (s *Server) serveConfiguration(w http.ResponseWriter, r *http.Request) {
	c, err := s.daemon.Configuration(r.Context())
	s.respond(w, c, err)
}

func (s *Server) serveAgents(w http.ResponseWriter, r *http.Request) {
	list, err := s.daemon.Agents(r.Context())
	if list == nil {
		list = []control.AgentSummary{}
	}
	s.respond(w, list, err)
}

func (s *Server) serveAgent(w http.ResponseWriter, r *http.Request) {
	info, err := s.daemon.Agent(r.Context(), r.PathValue("name"))
	s.respond(w, info, err)
}

func (s *Server) serveTestAgent(w http.ResponseWriter, r *http.Request, call control.AgentCall) {
	switch call.Action {
	case api.Probe, api.Start, api.Stop, api.Monitor, control.Conformance:
	default:
		writeError(w, http.StatusBadRequest, api.CodeUsage,
			fmt.Sprintf("unknown agent action %q: expected probe, start, stop, monitor or conformance", call.Action))
		return
	}
	s.log.Info("api: agent run manually", "agent", r.PathValue("name"), "action", call.Action, "by", requester(r.Context()))
	run, err := s.daemon.TestAgent(r.Context(), r.PathValue("name"), call)
	s.respond(w, run, err)
}

// whatIf has a route of its own, so that readers need none for requests.
func (s *Server) whatIf(r *http.Request) (api.RequestResult, error) {
	return s.daemon.Request(r.Context(), api.Request{ID: rand.Text(), Verb: api.RequestWhatIf, Node: r.FormValue("node")})
}
