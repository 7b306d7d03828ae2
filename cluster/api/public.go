package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// redactedText replaces a text that may quote an agent, a command or a device, and so a password.
const redactedText = "details are available on the nodes"

func redact(text string) string {
	if text == "" {
		return ""
	}
	return redactedText
}

// Public returns what a witness may see of a status: names, states and numbers.
func (s *Status) Public() Status {
	return Status{
		Version:          s.Version,
		Cluster:          s.Cluster,
		Node:             s.Node,
		Coordinator:      s.Coordinator,
		Term:             s.Term,
		Index:            s.Index,
		Quorum:           s.Quorum,
		Alone:            s.Alone,
		FailureTolerance: s.FailureTolerance,
		LogID:            s.LogID,
		Digest:           s.Digest,
		LogUnwritable:    s.LogUnwritable,
		Lag:              s.Lag,
		Removed:          s.Removed,
		DuplicateNodes:   s.DuplicateNodes,
		Maintenance:      s.Maintenance,
		Stopped:          s.Stopped,
		OrderedBy:        maps.Clone(s.OrderedBy),
		ServerOrders:     s.ServerOrders,
		Pending:          s.Pending,
		Timing:           s.Timing,
		Recovered:        s.Recovered,
		Nodes:            mapSlice(s.Nodes, NodeStatus.public),
		Groups:           mapSlice(s.Groups, GroupStatus.public),
		Checks:           mapSlice(s.Checks, CheckStatus.public),
	}
}

func (c CheckStatus) public() CheckStatus {
	return CheckStatus{
		Name:   c.Name,
		Node:   c.Node,
		State:  c.State,
		Reason: redact(c.Reason),
		Since:  c.Since,
		Group:  c.Group,
	}
}

// Public returns what a witness may know of a decision.
func (n Notice) Public() Notice {
	p := Notice{
		Timestamp: n.Timestamp,
		Level:     n.Level,
		Kind:      n.Kind,
		Index:     n.Index,
		Node:      n.Node,
		Group:     n.Group,
		Resource:  n.Resource,
		Others:    n.Others,
		Fence:     n.Fence,
		Cause:     redact(n.Cause),
		By:        n.By,
		Digest:    n.Digest,
		Since:     n.Since,
	}
	switch n.Kind {
	case NoticeOrder, NoticeIn, NoticeOut, NoticeArmed, NoticeActivate, NoticeRemove, NoticeForget, NoticeDemoted,
		NoticeOutage, NoticeTiming, NoticeSynchronous, NoticeDetach, NoticeUnblocked, NoticeRequires:
		p.Text = n.Text // these quote no program
	case NoticeGrant:
		p.Text = "starting " + n.Group + " on " + n.Node
	case NoticeRelease:
		p.Text = "stopping " + n.Group + " on " + n.Node
	case NoticeFailure:
		p.Text = n.subject() + " has failed on " + n.Node + "; " + redactedText
	case NoticeTrim:
		p.Text = n.Node + " is stopping part of " + n.Group + " for its new resource list"
	case NoticeAmend:
		p.Text = n.Group + " has its new resource list on " + n.Node
	default:
		subjects := strings.Fields(n.Group + " " + n.Resource + " " + n.Node + " " + string(n.Fence))
		p.Text = fmt.Sprintf("%s: %s; %s", n.Kind, strings.Join(subjects, " "), redactedText)
	}
	return p
}

func (n NodeStatus) public() NodeStatus {
	p := NodeStatus{
		Name:        n.Name,
		State:       n.State,
		Witness:     n.Witness,
		Voter:       n.Voter,
		Learner:     n.Learner,
		Standby:     n.Standby,
		Boot:        n.Boot,
		SilentSince: n.SilentSince,
		Starts:      n.Starts,
		ClockAhead:  n.ClockAhead,
		Late:        n.Late,
		Maintenance: n.Maintenance,
		Fenced:      n.Fenced,
		Watchdog:    n.Watchdog,
		Unarmed:     n.Unarmed,
		Softdog:     n.Softdog,
		NoPing:      n.NoPing,
		Leftovers:   n.Leftovers,
		Forgotten:   n.Forgotten,
		DiskFault:   n.DiskFault,
		DiskLow:     n.DiskLow,
		DiskSlow:    n.DiskSlow,
		Shortage:    n.Shortage,
		NoAddress:   n.NoAddress,
		Key:         n.Key,
		Member:      n.Member,
		File: FileStatus{
			State:   n.File.State,
			Path:    n.File.Path,
			Reason:  redact(n.File.Reason),
			Refused: redact(n.File.Refused),
			ByHand:  n.File.ByHand,
		},
	}
	if f := n.Fencing; f != nil {
		p.Fencing = &FencingStatus{
			State:    f.State,
			Why:      redact(f.Why),
			Executor: f.Executor,
			Tries:    f.Tries,
			Reason:   redact(f.Reason),
			By:       f.By,
		}
	}
	return p
}

func (g GroupStatus) public() GroupStatus {
	return GroupStatus{
		Name:           g.Name,
		State:          g.State,
		Owner:          g.Owner,
		Grant:          g.Grant,
		Wanted:         g.Wanted,
		Suspended:      g.Suspended,
		Requires:       g.Requires,
		HasServices:    g.HasServices,
		Needs:          g.Needs,
		After:          g.After,
		StoppedWith:    g.StoppedWith,
		Moved:          g.Moved,
		Home:           g.Home,
		Maintenance:    g.Maintenance,
		Unmanaged:      g.Unmanaged,
		Pinned:         redact(g.Pinned),
		Outage:         g.Outage.public(),
		Takeover:       g.Takeover,
		Risks:          mapSlice(g.Risks, Risk.public),
		Stranded:       redact(g.Stranded),
		ManualFailover: g.ManualFailover,
		Apart:          g.Apart,
		Newest:         maps.Clone(g.Newest),
		Diverged:       g.Diverged,
		Permanent:      g.Permanent,
		Bans:           g.Bans,
		NextTry:        g.NextTry,
		Uninspected:    g.Uninspected,
		Interference:   g.Interference,
		AwaitHooks:     g.AwaitHooks,
		Database:       g.Database.public(),
		Resources:      mapSlice(g.Resources, ResourceStatus.public),
		Elsewhere:      mapSlice(g.Elsewhere, ResourceStatus.public),
		Failures:       mapSlice(g.Failures, Failure.public),
		HookFailures:   mapSlice(g.HookFailures, HookFailure.public),
		Why:            mapSlice(g.Why, publicReason),
	}
}

// public returns what a witness may see of an outage. o may be nil.
func (o *Outage) public() *Outage {
	if o == nil {
		return nil
	}
	return &Outage{Node: o.Node, Resource: o.Resource, Reason: redact(o.Reason), Lost: o.Lost}
}

func (r Risk) public() Risk {
	text := "there is a risk on " + r.Node + ": " + string(r.Code)
	return Risk{Code: r.Code, Node: r.Node, Text: text, Fix: redact(r.Fix)}
}

func (r ResourceStatus) public() ResourceStatus {
	return ResourceStatus{
		Name:        r.Name,
		Agent:       r.Agent,
		Node:        r.Node,
		State:       r.State,
		Reason:      redact(r.Reason),
		Unmonitored: r.Unmonitored,
		Unchecked:   r.Unchecked,
		Check:       r.Check,
		Changing:    r.Changing,
	}
}

func (f Failure) public() Failure {
	return Failure{
		Resource:  f.Resource,
		Node:      f.Node,
		Count:     f.Count,
		Limit:     f.Limit,
		Fatal:     f.Fatal,
		Action:    f.Action,
		Reason:    redact(f.Reason),
		Timestamp: f.Timestamp,
		Index:     f.Index,
		Until:     f.Until,
	}
}

func (f HookFailure) public() HookFailure {
	return HookFailure{Hook: f.Hook, Node: f.Node, Reason: redact(f.Reason), Timestamp: f.Timestamp}
}

func publicReason(r Reason) Reason {
	return Reason{Node: r.Node, Code: r.Code, Text: strings.TrimSpace(r.Node+" "+string(r.Code)) + "; " + redactedText}
}

// public returns what a witness may see of a database. d may be nil.
func (d *DatabaseStatus) public() *DatabaseStatus {
	if d == nil {
		return nil
	}
	return &DatabaseStatus{
		Resource:    d.Resource,
		Replication: d.Replication,
		Primary:     d.Primary,
		Exposure:    d.Exposure,
		SplitBrain:  d.SplitBrain,
		Servers:     mapSlice(d.Servers, DatabaseServer.public),
	}
}

func (s DatabaseServer) public() DatabaseServer {
	return DatabaseServer{
		Node:      s.Node,
		Role:      s.Role,
		InSync:    s.InSync,
		Connected: s.Connected,
		Lag:       s.Lag,
		Trouble:   redact(s.Trouble),
		Remedy:    redact(s.Remedy),
		Progress:  redact(s.Progress),
		KeptAside: mapSlice(s.KeptAside, redact),
	}
}

// mapSlice returns a new slice with f applied to every element. It preserves nil.
func mapSlice[T any](all []T, f func(T) T) []T {
	all = slices.Clone(all)
	for i := range all {
		all[i] = f(all[i])
	}
	return all
}
