package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control"
	"haven/control/health"
	"haven/membership/rpc"
	"haven/resources"
)

// askTime is how long a change of the configuration waits for a node's file, or for another node's
// answer. A node that is slower does not hold the change up.
const askTime = 3 * time.Second

// Apply offers an operator's file to the cluster.
func (d *daemon) Apply(ctx context.Context, by string, a control.ApplyRequest) (control.Applied, error) {
	switch {
	case d.source.witness:
		r, err := d.Order(ctx, api.Order{Verb: api.OrderConfig}) // the core refuses it, and says where to go
		return control.Applied{OrderResult: r}, err
	case d.settings.heartbeat != "":
		return control.Applied{}, &control.Error{Code: api.CodeError, Text: fmt.Sprintf(
			"this cluster runs from heartbeat's files in %s: change them there on every node and reload, "+
				"or start havend with the haven.toml that haven configure show prints", d.settings.heartbeat)}
	case strings.TrimSpace(a.Text) == "":
		return refusal(api.CodeBadConfig, "%s is empty", a.File), nil
	case len(a.Text) > config.MaxFileSize:
		return refusal(api.CodeBadConfig, "%s has %d bytes; a configuration file has at most %d", a.File, len(a.Text), config.MaxFileSize), nil
	}
	// The operator has seen what the file changes, so it may be an earlier one.
	o := api.Order{By: by, Base: cmp.Or(a.Base, d.inForce.Load().digest), Force: true, DryRun: a.DryRun}
	out, err := d.propose(ctx, standard.Source{File: a.File, Text: a.Text}, o)
	if out.Unchanged && !a.DryRun {
		d.askEach(ctx, methodRestore, func(api.NodeStatus) (string, bool) { return onlyStale, true }, d.handleRestore)
	}
	return out, err
}

func refusal(code api.Code, format string, args ...any) control.Applied {
	return control.Applied{OrderResult: api.OrderResult{Code: code, Text: fmt.Sprintf(format, args...)}}
}

// Reload offers this node's own file to the cluster. Its base is the configuration that the file
// was before it was edited. It reads the key file too.
func (d *daemon) Reload(ctx context.Context, by string, force bool) (control.Reloaded, error) {
	keys := d.reloadKeys(ctx)
	r, err := d.reloadConfig(ctx, by, force)
	if keys != "" {
		r.Text += "; " + keys
		d.log.Info("reload: " + keys)
	}
	return r, err
}

func (d *daemon) reloadConfig(ctx context.Context, by string, force bool) (control.Reloaded, error) {
	o := api.Order{By: by, Base: d.inForce.Load().digest, Force: force}
	base, err := d.file.base(ctx)
	if err != nil {
		return control.Reloaded{}, err
	}
	if !force {
		o.Base = base
	}
	d.directors.Reload()
	s := d.settings
	out, err := d.propose(ctx, standard.Source{File: s.config, Heartbeat: s.heartbeat, SplitBrain: s.splitBrain != ""}, o)
	for _, w := range out.Warnings {
		d.log.Warn(oneLine(w), "file", w.File, "line", w.Line)
	}
	r := out.OrderResult
	switch {
	case err != nil:
		d.file.refused(ctx, err.Error())
	case len(out.Mistakes) > 0:
		r.Text += "\n" + out.Mistakes.Error()
		if base != "" && base != d.inForce.Load().digest {
			r.Text += "\nthe file also lacks what has changed since it was edited, such as a node that has joined: haven configure restore, and edit it again"
		}
		d.file.refused(ctx, firstMistake(out.Mistakes))
	case r.Code != api.CodeOK:
		d.file.refused(ctx, r.Text)
	default:
		d.file.accepted(ctx, out.Digest)
		r = d.describeReload(r, out.Digest)
	}
	return control.Reloaded{OrderResult: r, Warnings: out.Warnings}, err
}

// describeReload says what a successful reload has done, and what it could not do.
func (d *daemon) describeReload(r api.OrderResult, digest string) api.OrderResult {
	switch {
	case r.InForce:
		r = r.Then(r.Code, "configuration "+digest+" is in force"+r.Caveat)
	case r.Bare:
		r = r.Then(r.Code, "configuration "+digest+" is pending until its new voters have stored it: see haven status"+r.Caveat)
	}
	if src, err := d.settings.load(nil); err != nil {
		r.Text += "; but: " + err.Error()
	} else if changed := src.atStart(&d.startConfig); len(changed) > 0 {
		r.Text += "; restart havend on this node to apply these settings: " + strings.Join(changed, ", ")
	}
	return r
}

// propose is the one way by which a configuration gets to the cluster. It reads and checks the files,
// so that an invalid one never leaves this node, and completes o with them. Files without a Text
// are this node's own.
func (d *daemon) propose(ctx context.Context, files standard.Source, o api.Order) (control.Applied, error) {
	in := d.inForce.Load()
	out := control.Applied{DryRun: o.DryRun, Base: o.Base}
	r, err := d.read(ctx, files)
	if r != nil {
		out.Warnings = r.Warnings
	}
	switch {
	case errors.As(err, &out.Mistakes):
		out.Code, out.Text = api.CodeBadConfig, cmp.Or(files.Heartbeat, files.File)+" has mistakes: nothing has been changed"
		return out, nil
	case err != nil:
		return out, err
	case r.Node == "":
		return refusal(api.CodeError, "this node, %s, is not among the nodes in %s: to remove a node, apply the file on a node that stays; "+
			"to rename it: haven leave, then haven join under the new name",
			d.source.Node, r.Loaded.Source.Files[0]), nil
	}
	for _, p := range r.Lacks {
		out.Lacks = append(out.Lacks, api.Lack{Group: p.Group, Node: r.Node, Text: p.Resource + ": " + p.Text})
	}
	out.Digest = ownDigest(r.Loaded, r.Node)
	if out.Digest != in.digest {
		out.Diff = config.Diff(&in.config, &r.Loaded.Cluster)
	}
	o.ID = d.newID()
	o.Verb = api.OrderConfig
	o.Config = &r.Loaded.Cluster
	o.Digest = r.Loaded.Digest
	o.Source = r.Loaded.Source.Text
	missing, lacks := d.inspect(ctx, &in.config, o.Config, out.Diff, o.DryRun)
	if missing != "" {
		out.Code = api.CodeBadConfig
		out.Text = missing + ", and would be cut off at its next start: nothing has been changed; " +
			"correct [nodes], or give the machine its new address first"
		return out, nil
	}
	if o.DryRun {
		o.Lacks = append(lacks, out.Lacks...)
		// The order does not get these: it would take them for a lack of this node alone.
		for _, x := range d.manager.Duplicates(ctx, &in.config, o.Config) {
			if _, known := in.config.Group(x.Group); !known {
				out.Warnings = append(out.Warnings, config.Problem{What: "group " + x.Group + " has an address that is in use: " + x.Text,
					Fix: "if that is one of its nodes, and all of the group runs there, it is adopted; " +
						"otherwise choose another address, or remove it there first"})
				continue
			}
			out.Lacks = append(out.Lacks, x)
			out.Warnings = append(out.Warnings, config.Problem{What: "group " + x.Group + " cannot start with this line on any node: " + x.Text,
				Fix: "choose another address, or remove it from that machine first"})
		}
	}
	var ev protocol.Event = protocol.Ordered{Order: o}
	if files.Text == "" {
		ev = protocol.Reload{Order: o}
	}
	out.OrderResult, err = d.submit(ctx, o.ID, ev)
	out.Changed = err == nil && out.Code == api.CodeOK && !out.Unchanged
	if out.InForce {
		d.file.await(ctx) // a script may read the file next
	}
	return out, err
}

// read loads a configuration with all checks that this machine can make.
func (d *daemon) read(ctx context.Context, files standard.Source) (*standard.Reading, error) {
	files.Node = d.source.Node
	files.RunDir = d.settings.runDir
	files.Programs, files.Check = resources.Programs{Purpose: "meta-data"}, withFencing(ctx)
	return files.Read()
}

// askEach calls a method on the machines that are present, and for which question has an argument: a witness
// must get nothing secret. local is the handler here. It returns the replies that have come within askTime, by node.
func (d *daemon) askEach(ctx context.Context, method string, question func(api.NodeStatus) (arg string, ask bool), local rpc.Handler) map[string]rpc.Reply {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	replies := map[string]rpc.Reply{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, n := range d.Status().Nodes {
		wg.Go(func() {
			var r rpc.Reply
			var err error
			switch arg, ask := question(n); {
			case !ask:
				return
			case n.Name == d.source.Node:
				r = local(ctx, rpc.Request{From: n.Name, Arg: arg})
			case health.Present(n):
				r, err = d.rpc.Call(ctx, n.Name, method, arg)
			default:
				return
			}
			mu.Lock()
			if err == nil {
				replies[n.Name] = r
			}
			mu.Unlock()
		})
	}
	wg.Wait()
	return replies
}

// onlyStale is the argument of methodRestore that leaves an operator's edits alone.
const onlyStale = "stale"

// Restore puts the configuration in force back into a node's file.
func (d *daemon) Restore(ctx context.Context, node string) (api.OrderResult, error) {
	ctx, cancel := context.WithTimeout(ctx, replyTime)
	defer cancel()
	var r rpc.Reply
	var err error
	if node == "" || node == d.source.Node {
		r = d.handleRestore(ctx, rpc.Request{})
	} else if _, ok := d.inForce.Load().config.Node(node); ok {
		r, err = d.call(ctx, node, methodRestore, "")
	} else {
		err = control.NotFound("there is no node %q", node)
	}
	return api.OrderResult{Code: api.Code(r.Code), Text: r.Text}, err
}

// handleRestore handles methodRestore.
func (d *daemon) handleRestore(ctx context.Context, r rpc.Request) rpc.Reply {
	if r.Arg == onlyStale {
		d.file.repair(ctx)
		return rpc.Reply{}
	}
	old, err := d.file.restore(ctx)
	if err != nil {
		return rpc.Reply{Code: int(api.CodeError), Text: fmt.Sprintf("the file on %s is not restored: %v", d.source.Node, err)}
	}
	text := "the file on " + d.source.Node + " is the configuration in force"
	if old != "" {
		text += "; what it had is kept as " + old
	}
	return rpc.Reply{Text: text}
}
