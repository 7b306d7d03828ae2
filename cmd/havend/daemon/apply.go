package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/configcheck"
	"haven/cmd/havend/internal/configfile"
	"haven/cmd/havend/internal/keys"
	"haven/cmd/havend/internal/sdnotify"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/control/bystander"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rpc"
	"haven/resources"
)

// configurator validates new configurations and proposes them to the cluster.
type configurator struct {
	settings    *startup.Settings
	self        *identity
	startConfig config.Cluster
	log         *slog.Logger
	published   *published.State
	requests    *requestQueue
	peers       *peers.Client
	keys        *keys.Manager
	file        *configfile.File
	directors   *directorSet
	checker     *configcheck.Checker
}

// Apply offers an operator's file to the cluster.
func (cf *configurator) Apply(ctx context.Context, by string, a control.ApplyRequest) (control.Applied, error) {
	switch {
	case cf.self.witness:
		// The core refuses, and says where to run the command.
		r, err := cf.requests.Request(ctx, api.Request{Verb: api.RequestConfig})
		return control.Applied{RequestResult: r}, err
	case cf.settings.HeartbeatDir != "":
		return control.Applied{}, &control.Error{Code: api.CodeError, Text: fmt.Sprintf(
			"this cluster runs from Heartbeat's files in %s: edit them on every node and run haven configure apply, "+
				"or start havend with the haven.toml that haven configure show prints", cf.settings.HeartbeatDir)}
	case strings.TrimSpace(a.Text) == "":
		return refusal(api.CodeBadConfig, "%s is empty", a.File), nil
	case len(a.Text) > config.MaxFileSize:
		return refusal(api.CodeBadConfig, "%s is too large: %d bytes (limit %d)",
			a.File, len(a.Text), config.MaxFileSize), nil
	}
	// The operator has seen what the file changes, so the request is forced: the file may be an earlier version, or may
	// leave a group without a node.
	req := api.Request{By: by, Base: cmp.Or(a.Base, cf.published.Active().Digest), Force: true, DryRun: a.DryRun, Verbatim: a.Verbatim}
	req.BaseVersion = a.BaseVersion
	req.Stopped = a.Stopped
	out, err := cf.propose(ctx, standard.Source{File: a.File, Text: a.Text}, req, a.Force)
	if out.Unchanged && !a.DryRun {
		cf.peers.CallAll(ctx, peers.MethodRepair, func(api.NodeStatus) (string, bool) { return "", true }, cf.handleRepair)
	}
	return out, err
}

func refusal(code api.Code, format string, args ...any) control.Applied {
	return control.Applied{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Reload offers this node's own file to the cluster. The base of the change is the configuration that the file
// contained before it was edited. Reload reads the key file too.
func (cf *configurator) Reload(ctx context.Context, by string, force bool) (control.Reloaded, error) {
	keyNote := cf.keys.ReloadKeys(ctx)
	r, err := cf.reloadConfig(ctx, by, force)
	if keyNote != "" {
		r.Text += "; " + keyNote
		cf.log.Info("reload: " + keyNote)
	}
	return r, err
}

func (cf *configurator) reloadConfig(ctx context.Context, by string, force bool) (control.Reloaded, error) {
	req := api.Request{By: by, Base: cf.published.Active().Digest, Force: force}
	base, err := cf.file.Base(ctx)
	if err != nil {
		return control.Reloaded{}, err
	}
	if !force {
		req.Base = base
	}
	cf.directors.Reload()

	s := cf.settings
	out, err := cf.propose(ctx, standard.Source{File: s.ConfigFile, Heartbeat: s.HeartbeatDir, SplitBrain: s.SplitBrain != ""}, req, force)
	logWarnings(cf.log, out.Warnings)

	r := out.RequestResult
	switch {
	case err != nil:
		cf.file.MarkRefused(ctx, "the file could not be read or submitted", api.Output(err.Error()))
	case len(out.Errors) > 0:
		r.Text += "\n" + out.Errors.Error()
		if base != "" && base != cf.published.Active().Digest {
			r.Text += "\nthe file is also missing newer changes, such as a node that has joined: run haven configure rollback current, and edit it again"
		}
		cf.file.MarkRefused(ctx, configfile.LocateError(out.Errors), api.Output(configfile.FirstError(out.Errors)))
	case len(out.Objections) > 0:
		first := out.Objections[0]
		cf.file.MarkRefused(ctx, first.Headline, api.Output(strings.ReplaceAll(first.Cause, "\n", "; ")))
	case r.Code != api.CodeOK:
		cf.file.MarkRefused(ctx, r.Text, "")
	default:
		cf.file.MarkAccepted(ctx, out.Digest)
		r = cf.describeReload(out)
	}
	return control.Reloaded{RequestResult: r, Warnings: out.Warnings}, err
}

// describeReload says what a successful reload has done, and what it could not do.
func (cf *configurator) describeReload(a control.Applied) api.RequestResult {
	r := a.RequestResult
	switch {
	case r.Unchanged && a.Version > 0:
		r = r.WithOutcome(r.Code, "nothing has changed: "+a.Name()+" is already active")
	case r.Active:
		r = r.WithOutcome(r.Code, a.Name()+" is active"+r.Caveat)
	case r.Bare:
		r = r.WithOutcome(r.Code, a.Name()+" is stored, but not active yet: see haven status"+r.Caveat)
	}
	if src, err := cf.settings.Load(); err != nil {
		r.Text += "; warning: " + err.Error()
	} else if changed := src.SettingsNeedingRestart(&cf.startConfig); len(changed) > 0 {
		r.Text += "; restart havend on this node to apply these settings: " + strings.Join(changed, ", ")
	}
	return r
}

// propose is the only path by which a configuration reaches the cluster. It reads and validates the files, has the nodes
// check the change, and completes req. Files without a Text are this node's own. For force, see configcheck.Checker.Check.
func (cf *configurator) propose(ctx context.Context, files standard.Source, req api.Request, force bool) (control.Applied, error) {
	in := cf.published.Active()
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
			cf.self.node, r.Loaded.Source.Files[0]), nil
	}
	out.MissingDependencies = r.MissingPrerequisites
	out.Digest = configfile.DigestFor(r.Loaded, r.Node)
	if out.Digest != in.Digest {
		out.Diff = haventoml.Diff(&in.Config, &r.Loaded.Cluster)
		out.Withdrawn = cf.checker.Withdrawals(&in.Config, &r.Loaded.Cluster)
		out.Redefined = bystander.Redefined(&in.Config, &r.Loaded.Cluster)
	}

	req.ID = cf.requests.newID()
	req.Verb = api.RequestConfig
	req.Config = &r.Loaded.Cluster
	req.Digest = r.Loaded.Digest
	req.Source = r.Loaded.Source.Text
	req.Origin = cf.self.node
	req.Summary = summarize(out.Diff)
	verdict := cf.checker.Check(ctx, &in.Config, req.Config, out.Diff, force)
	req.MissingDependencies = verdict.Missing
	out.Objections = verdict.Objections
	out.Warnings = append(out.Warnings, verdict.Warnings...)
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
		bystanders := bystander.Find(*cf.published.Status(), preview.Changes, bystander.Named{Resources: out.Redefined})
		bystanders = append(bystanders, bystander.FindEmptied(*cf.published.Status(), preview.Changes)...)
		out.Objections = configcheck.Unconfirmed(out.Withdrawn, bystanders)
	}
	if len(out.Objections) > 0 {
		out.Code = api.CodeUnsafe
		out.Text = configcheck.Describe(out.Objections)
		return out, nil
	}
	if req.DryRun {
		out.Warnings = append(out.Warnings, cf.checker.WarnOfUsedAddresses(ctx, &in.Config, req.Config)...)
	}

	if files.Text == "" {
		return cf.submitReload(ctx, req, in, out)
	}
	return cf.submit(ctx, req.ID, protocol.Requested{Request: req}, out)
}

// preparationTimeout bounds the time for which a reload waits until the nodes have prepared its configuration.
const preparationTimeout = 20 * time.Second

// submitReload is submit for this node's own file, and takes the configuration that is being replaced as the parameter
// in. It waits while the nodes prepare the change, because the caller's next command may rely on the change, and must
// learn of a cancellation. It does not wait for new voters, whose daemons may be started only afterwards.
func (cf *configurator) submitReload(ctx context.Context, req api.Request, in *published.ActiveConfig, out control.Applied) (control.Applied, error) {
	out, err := cf.submit(ctx, req.ID, protocol.Reload{Request: req}, out)
	isPending := out.Changed && !out.Active && out.Index > 0
	if !isPending || !slices.Equal(in.Config.Voters(), req.Config.Voters()) {
		return out, err
	}

	waitCtx, cancel := context.WithTimeout(ctx, min(preparationTimeout, process.Remaining(ctx)*3/4))
	defer cancel()
	hasEnded := func(s *api.Status) bool { return s.Index >= out.Index && s.Pending != out.Digest }
	if cf.published.AwaitStatus(waitCtx, hasEnded) != nil {
		return out, nil //nolint:nilerr // the answer says that the configuration is still pending
	}
	if cf.published.Status().Digest == in.Digest {
		out.Changed = false
		out.RequestResult = out.WithOutcome(api.CodeUnsatisfied, out.Name()+" was canceled before it became active: haven history has the reason")
		return out, nil
	}
	cf.file.Sync(ctx)
	out.Version = api.VersionOf(cf.file.Active().Versions, out.Digest)
	out.Active = out.Version > 0
	return out, nil
}

// preview returns the coordinator's answer to a dry run of the request for a configuration, or a zero result if there is
// nothing to predict or nobody to ask.
func (cf *configurator) preview(ctx context.Context, req api.Request, file control.Applied) api.RequestResult {
	if len(file.Diff) == 0 || cf.self.witness || !cf.published.Status().Quorum {
		return api.RequestResult{}
	}
	req.ID = cf.requests.newID()
	req.DryRun = true
	preview, _ := cf.requests.submit(ctx, req.ID, protocol.Requested{Request: req})
	return preview
}

// submit passes the event of a checked configuration to the core, and completes out with the result.
func (cf *configurator) submit(ctx context.Context, id string, ev protocol.Event, out control.Applied) (control.Applied, error) {
	var err error
	out.RequestResult, err = cf.requests.submit(ctx, id, ev)
	out.Changed = err == nil && out.Code == api.CodeOK && !out.Unchanged
	if out.Active {
		cf.file.Sync(ctx) // a script may read the file next
	}
	if out.Active || out.Unchanged {
		out.Version = api.VersionOf(cf.file.Active().Versions, out.Digest)
	}
	return out, err
}

// read loads a configuration with all checks that this machine can make.
func (cf *configurator) read(ctx context.Context, files standard.Source) (*standard.Reading, error) {
	files.Node = cf.self.node
	files.Active = &cf.published.Active().Config
	files.RunDir = cf.settings.RunDir
	files.Programs = resources.Programs{Purpose: "meta-data"}
	files.Check = fencingValidator(ctx)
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

// ConfigVersions returns the stored versions of the configuration, oldest first.
func (cf *configurator) ConfigVersions() ([]api.ConfigVersion, error) {
	versions := cf.file.Active().Versions
	switch {
	case cf.self.witness:
		return nil, control.Errorf(api.CodeNoPermission, "a witness does not store the configuration history: run this command on another node")
	case len(versions) == 0:
		return nil, control.Errorf(api.CodeNoCoordinator, "this node has not joined the cluster yet, so it has no configuration history")
	}
	return versions, nil
}

// DiscardEdits replaces this node's file by the active configuration.
func (cf *configurator) DiscardEdits(ctx context.Context) (api.RequestResult, error) {
	backup, err := cf.file.Discard(ctx)
	if err != nil {
		return api.RequestResult{}, control.Errorf(api.CodeError, "failed to replace the configuration file on %s: %v", cf.self.node, err)
	}
	text := "the configuration file on " + cf.self.node + " matches the active configuration"
	if backup != "" {
		text += "; the discarded edits are in " + backup
	}
	return api.RequestResult{Text: text}, nil
}

// handleRepair handles peers.MethodRepair.
func (cf *configurator) handleRepair(ctx context.Context, _ rpc.Request) rpc.Reply {
	cf.file.Repair(ctx)
	return rpc.Reply{}
}

// Configuration returns the active configuration, and the one in this node's file.
func (cf *configurator) Configuration(ctx context.Context) (control.Configuration, error) {
	known := cf.file.Active()    // first, so that no text below is older than its version
	base, _ := cf.file.Base(ctx) // this also notices an edit of a moment ago; a disk that hangs leaves the base unknown
	f := cf.published.Active()
	c := control.Configuration{Active: f.Config, Digest: f.Digest, Source: cf.settings.ConfigFile, FileBase: base}
	c.Version = api.VersionOf(known.Versions, known.Digest)
	c.FileState = cf.file.Status().State
	in := cf.file.Active()
	if in.Public {
		c.Digest = in.Digest
	}
	if in.Digest == c.Digest {
		c.Text = in.Text
	}
	if cf.settings.HeartbeatDir != "" {
		c.Source = cf.settings.HeartbeatDir
		c.Heartbeat = true
	}

	src, err := cf.settings.Load()
	if err != nil {
		c.FileError = err.Error()
		return c, nil //nolint:nilerr // a broken file is part of the answer
	}
	c.File = &src.Loaded.Cluster
	if configfile.DigestFor(src.Loaded, cf.self.node) == c.Digest {
		c.File = &f.Config // includes the defaults filled in when the file was applied
		if text := src.Loaded.Source.Text; text != c.Text && c.FileState != api.FileUnwritten {
			c.FileText = text
		}
	}
	return c, nil
}

func (cf *configurator) reloadOnSignal() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	sdnotify.Send(sd.SdNotifyReloading)
	r, err := cf.Reload(ctx, "SIGHUP", false)
	switch {
	case err != nil:
		cf.log.Error("reload failed: nothing was changed", "error", err)
	case r.Code != api.CodeOK:
		cf.log.Error("reload failed: nothing was changed", "reason", r.Text)
	default:
		cf.log.Info("reload: " + r.Text)
	}
	sdnotify.Send(sd.SdNotifyReady)
}
