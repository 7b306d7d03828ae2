package configurator

import (
	"context"
	"slices"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/havend/internal/configfile"
	"haven/cmd/havend/internal/sdnotify"
	"haven/control"
	"haven/internal/process"
	"haven/membership/published"
)

// Reload offers this node's own file to the cluster. The base of the change is the configuration that the file
// contained before it was edited. Reload reads the key file too.
func (cf *Configurator) Reload(ctx context.Context, by string, force bool) (control.Reloaded, error) {
	keyNote := cf.ReloadKeys(ctx)
	r, err := cf.reloadConfig(ctx, by, force)
	if keyNote != "" {
		r.Text += "; " + keyNote
		cf.Log.Info("reload: " + keyNote)
	}
	return r, err
}

func (cf *Configurator) reloadConfig(ctx context.Context, by string, force bool) (control.Reloaded, error) {
	req := api.Request{By: by, Base: cf.Published.Active().Digest, Force: force}
	base, err := cf.File.Base(ctx)
	if err != nil {
		return control.Reloaded{}, err
	}
	if !force {
		req.Base = base
	}
	cf.ReloadDirectors()

	s := cf.Settings
	out, err := cf.propose(ctx, standard.Source{File: s.ConfigFile, Heartbeat: s.HeartbeatDir, SplitBrain: s.SplitBrain != ""}, req, force)
	LogWarnings(cf.Log, out.Warnings)

	r := out.RequestResult
	switch {
	case err != nil:
		cf.File.MarkRefused(ctx, "the file could not be read or submitted", api.Output(err.Error()))
	case len(out.Errors) > 0:
		r.Text += "\n" + out.Errors.Error()
		if base != "" && base != cf.Published.Active().Digest {
			r.Text += "\nthe file is also missing newer changes, such as a node that has joined: run haven configure rollback current, and edit it again"
		}
		cf.File.MarkRefused(ctx, configfile.LocateError(out.Errors), api.Output(configfile.FirstError(out.Errors)))
	case len(out.Objections) > 0:
		first := out.Objections[0]
		cf.File.MarkRefused(ctx, first.Headline, api.Output(strings.ReplaceAll(first.Cause, "\n", "; ")))
	case r.Code != api.CodeOK:
		cf.File.MarkRefused(ctx, r.Text, "")
	default:
		cf.File.MarkAccepted(ctx, out.Digest)
		r = cf.describeReload(out)
	}
	return control.Reloaded{RequestResult: r, Warnings: out.Warnings}, err
}

// describeReload says what a successful reload has done, and what it could not do.
func (cf *Configurator) describeReload(a control.Applied) api.RequestResult {
	r := a.RequestResult
	switch {
	case r.Unchanged && a.Version > 0:
		r = r.WithOutcome(r.Code, "nothing has changed: "+a.Name()+" is already active")
	case r.Active:
		r = r.WithOutcome(r.Code, a.Name()+" is active"+r.Caveat)
	case r.Bare:
		r = r.WithOutcome(r.Code, a.Name()+" is stored, but not active yet: see haven status"+r.Caveat)
	}
	if src, err := cf.Settings.Load(); err != nil {
		r.Text += "; warning: " + err.Error()
	} else if changed := src.SettingsNeedingRestart(cf.StartConfig); len(changed) > 0 {
		r.Text += "; restart havend on this node to apply these settings: " + strings.Join(changed, ", ")
	}
	return r
}

// preparationTimeout bounds the time for which a reload waits until the nodes have prepared its configuration.
const preparationTimeout = 20 * time.Second

// submitReload is submit for this node's own file, and takes the configuration that is being replaced as the parameter
// in. It waits while the nodes prepare the change, because the caller's next command may rely on the change, and must
// learn of a cancellation. It does not wait for new voters, whose daemons may be started only afterwards.
func (cf *Configurator) submitReload(ctx context.Context, req api.Request, in *published.ActiveConfig, out control.Applied) (control.Applied, error) {
	out, err := cf.submit(ctx, cf.Requests.Reload, req, out)
	isPending := out.Changed && !out.Active && out.Index > 0
	if !isPending || !slices.Equal(in.Config.Voters(), req.Config.Voters()) {
		return out, err
	}

	waitCtx, cancel := context.WithTimeout(ctx, min(preparationTimeout, process.Remaining(ctx)*3/4))
	defer cancel()
	hasEnded := func(s *api.Status) bool { return s.Index >= out.Index && s.Pending != out.Digest }
	if cf.Published.AwaitStatus(waitCtx, hasEnded) != nil {
		return out, nil //nolint:nilerr // the answer says that the configuration is still pending
	}
	if cf.Published.Status().Digest == in.Digest {
		out.Changed = false
		out.RequestResult = out.WithOutcome(api.CodeUnsatisfied, out.Name()+" was canceled before it became active: haven history has the reason")
		return out, nil
	}
	cf.File.Sync(ctx)
	out.Version = api.VersionOf(cf.File.Active().Versions, out.Digest)
	out.Active = out.Version > 0
	return out, nil
}

// ReloadOnSignal is Reload for SIGHUP. It reports to systemd, and logs the result.
func (cf *Configurator) ReloadOnSignal() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	sdnotify.Send(sd.SdNotifyReloading)
	r, err := cf.Reload(ctx, "SIGHUP", false)
	switch {
	case err != nil:
		cf.Log.Error("reload failed: nothing was changed", "error", err)
	case r.Code != api.CodeOK:
		cf.Log.Error("reload failed: nothing was changed", "reason", r.Text)
	default:
		cf.Log.Info("reload: " + r.Text)
	}
	sdnotify.Send(sd.SdNotifyReady)
}
