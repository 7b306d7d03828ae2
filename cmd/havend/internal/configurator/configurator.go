// Package configurator changes the cluster's configuration: it reads and validates a file, has the nodes check the
// change, and proposes it to the core.
package configurator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/havend/internal/configcheck"
	"haven/cmd/havend/internal/configfile"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/bystander"
	"haven/fencing"
	"haven/internal/phrase"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/resources"
)

// Requests passes requests to the core. See eventloop.Requests.
type Requests interface {
	NewID() string
	Request(context.Context, api.Request) (api.RequestResult, error)
	Reload(context.Context, api.Request) (api.RequestResult, error)
}

// Configurator validates new configurations and proposes them to the cluster. All fields are required. It is safe for
// concurrent use.
type Configurator struct {
	Node        string
	Witness     bool
	Settings    *startup.Settings
	StartConfig *config.Cluster // the configuration that the daemon has started with
	Log         *slog.Logger
	Published   *published.State
	Requests    Requests
	Peers       *peers.Client
	File        *configfile.File
	Checker     *configcheck.Checker

	ReloadKeys      func(context.Context) (note string) // reads the key file again
	ReloadDirectors func()                              // reads the files of ldirectord again
}

// Apply offers an operator's file to the cluster.
func (cf *Configurator) Apply(ctx context.Context, by string, a control.ApplyRequest) (control.Applied, error) {
	switch {
	case cf.Witness:
		// The core refuses, and says where to run the command.
		r, err := cf.Requests.Request(ctx, api.Request{Verb: api.RequestConfig})
		return control.Applied{RequestResult: r}, err
	case cf.Settings.HeartbeatDir != "":
		return control.Applied{}, &control.Error{Code: api.CodeError, Text: fmt.Sprintf(
			"this cluster runs from Heartbeat's files in %s: edit them on every node and run haven configure apply, "+
				"or start havend with the haven.toml that haven configure show prints", cf.Settings.HeartbeatDir)}
	case strings.TrimSpace(a.Text) == "":
		return refusal(api.CodeBadConfig, "%s is empty", a.File), nil
	case len(a.Text) > config.MaxFileSize:
		return refusal(api.CodeBadConfig, "%s is too large: %d bytes (limit %d)",
			a.File, len(a.Text), config.MaxFileSize), nil
	}
	// The operator has seen what the file changes, so the request is forced: the file may be an earlier version, or may
	// leave a group without a node.
	req := api.Request{By: by, Base: cmp.Or(a.Base, cf.Published.Active().Digest), Force: true, DryRun: a.DryRun, Verbatim: a.Verbatim}
	req.BaseVersion = a.BaseVersion
	req.Stopped = a.Stopped
	out, err := cf.propose(ctx, standard.Source{File: a.File, Text: a.Text}, req, a.Force)
	if out.Unchanged && !a.DryRun {
		cf.Peers.CallAll(ctx, MethodRepair, peers.EveryNode, cf.HandleRepair)
	}
	return out, err
}

func refusal(code api.Code, format string, args ...any) control.Applied {
	return control.Applied{Code: code, Text: fmt.Sprintf(format, args...)}
}

// propose is the only path by which a configuration reaches the cluster. It reads and validates the files, has the nodes
// check the change, and completes req. Files without a Text are this node's own. For force, see configcheck.Checker.Check.
func (cf *Configurator) propose(ctx context.Context, files standard.Source, req api.Request, force bool) (control.Applied, error) {
	in := cf.Published.Active()
	out := control.Applied{DryRun: req.DryRun, Base: req.Base}
	r, err := cf.read(ctx, files)
	if r != nil {
		out.Warnings = r.Warnings
	}
	switch {
	case errors.As(err, &out.Errors):
		out.Code = api.CodeBadConfig
		out.Text = cmp.Or(files.Heartbeat, files.File) + " has errors: nothing was changed"
		return out, nil
	case err != nil:
		return out, err
	case r.Node == "":
		return refusal(api.CodeError, "this node (%s) is not listed in %s: to remove a node, "+
			"apply the file on a remaining node; to rename it, run haven leave, then haven join under the new name",
			cf.Node, r.Loaded.Source.Files[0]), nil
	}
	out.MissingDependencies = r.MissingPrerequisites
	out.Digest = configfile.DigestFor(r.Loaded, r.Node)
	if out.Digest != in.Digest {
		out.Diff = haventoml.Diff(&in.Config, &r.Loaded.Cluster)
		out.Withdrawn = cf.Checker.Withdrawals(&in.Config, &r.Loaded.Cluster)
		out.Redefined = bystander.Redefined(&in.Config, &r.Loaded.Cluster)
	}

	req.ID = cf.Requests.NewID()
	req.Verb = api.RequestConfig
	req.Config = &r.Loaded.Cluster
	req.Digest = r.Loaded.Digest
	req.Source = r.Loaded.Source.Text
	req.Origin = cf.Node
	req.Summary = summarize(out.Diff)
	verdict := cf.Checker.Check(ctx, &in.Config, req.Config, out.Diff, force)
	req.MissingDependencies = verdict.Missing
	out.Objections = verdict.Objections
	out.Withdrawn = append(out.Withdrawn, verdict.Withdrawn...)
	if len(out.Objections) > 0 {
		out.Code = api.CodeBadConfig
		out.Text = configcheck.Describe(out.Objections)
		return out, nil
	}
	// A reload has had no preview. If its base is outdated, the core refuses it with better advice.
	isCurrent := req.Base == "" || req.Base == in.Digest
	if !req.Force && isCurrent {
		preview := cf.preview(ctx, req, out)
		if preview.Code == api.CodeUnsatisfied { // the advice to use --force would not help
			out.RequestResult = preview
			return out, nil
		}
		bystanders := bystander.Find(*cf.Published.Status(), preview.Changes, bystander.Named{Resources: out.Redefined})
		bystanders = append(bystanders, bystander.FindEmptied(*cf.Published.Status(), preview.Changes)...)
		out.Objections = configcheck.Unconfirmed(out.Withdrawn, bystanders)
	}
	if len(out.Objections) > 0 {
		out.Code = api.CodeUnsafe
		out.Text = configcheck.Describe(out.Objections)
		return out, nil
	}
	if req.DryRun {
		out.Warnings = append(out.Warnings, cf.Checker.WarnOfUsedAddresses(ctx, &in.Config, req.Config)...)
	}

	if files.Text == "" {
		return cf.submitReload(ctx, req, in, out)
	}
	return cf.submit(ctx, cf.Requests.Request, req, out)
}

// preview returns the coordinator's answer to a dry run of the request for a configuration, or a zero result if there is
// nothing to predict or nobody to ask.
func (cf *Configurator) preview(ctx context.Context, req api.Request, file control.Applied) api.RequestResult {
	if len(file.Diff) == 0 || cf.Witness || !cf.Published.Status().Quorum {
		return api.RequestResult{}
	}
	req.ID = cf.Requests.NewID()
	req.DryRun = true
	preview, _ := cf.Requests.Request(ctx, req)
	return preview
}

// sender is Requests.Request or Requests.Reload.
type sender func(context.Context, api.Request) (api.RequestResult, error)

// submit passes the request for a checked configuration to the core, and completes out with the result.
func (cf *Configurator) submit(ctx context.Context, send sender, req api.Request, out control.Applied) (control.Applied, error) {
	var err error
	out.RequestResult, err = send(ctx, req)
	out.Changed = err == nil && out.Code == api.CodeOK && !out.Unchanged
	if out.Active {
		cf.File.Sync(ctx) // a script may read the file next
	}
	if out.Active || out.Unchanged {
		out.Version = api.VersionOf(cf.File.Active().Versions, out.Digest)
	}
	return out, err
}

// read loads a configuration with all checks that this machine can make.
func (cf *Configurator) read(ctx context.Context, files standard.Source) (*standard.Reading, error) {
	files.Node = cf.Node
	files.Active = &cf.Published.Active().Config
	files.RunDir = cf.Settings.RunDir
	files.Programs = resources.Programs{Purpose: "meta-data"}
	files.Check = fencing.Validator(ctx, resources.Programs{Purpose: "fencing"})
	return files.Read()
}

// Limits of a version's summary. The cluster state holds many summaries.
const (
	maxSummaryLines = 8
	maxSummaryWidth = 200 // bytes
)

// summarize shortens the changes of a configuration to the summary that is stored with the version.
func summarize(diff []config.Change) (lines []string) {
	for i, change := range diff {
		if i == maxSummaryLines {
			return append(lines, "and "+phrase.Count(len(diff)-i, "more change"))
		}
		lines = append(lines, phrase.Truncate(change.What, maxSummaryWidth))
	}
	return lines
}
