package drbd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/problem"
)

// Waits for transient states.
const (
	settleTimeout = 3 * time.Second // for a connection that is just being made or lost
	minBackoff    = 10 * time.Millisecond
	maxBackoff    = 500 * time.Millisecond
	// deadlineMargin is reserved before the deadline to report the reason.
	deadlineMargin = time.Second
)

// PromoteDecision is the decision whether to promote a resource.
type PromoteDecision int

// The results of DecidePromotion.
const (
	PromoteNow         PromoteDecision = iota // ask the kernel
	PromoteLater                              // waiting may help
	PromoteNever                              // only by hand
	PromoteIfForced                           // the copy is intact, but may lack writes
	PromoteThroughPeer                        // this node has no disk, but its peer has a complete copy
)

// Permit resolves a decision that depends on the cluster's permission to PromoteNow or PromoteNever.
func (s *Status) Permit(d PromoteDecision, acceptsLoss, mayUsePeer bool) PromoteDecision {
	switch {
	case d == PromoteIfForced && acceptsLoss, d == PromoteThroughPeer && mayUsePeer && !s.hasPrimaryPeer():
		return PromoteNow
	case d == PromoteIfForced, d == PromoteThroughPeer:
		return PromoteNever
	}
	return d
}

// DecidePromotion decides whether to promote now, given the elapsed and the remaining time. If the copy has not
// contacted its peer since it came up, the peer may have newer data, so the promotion waits up to connectWait for a
// connection.
func (s *Status) DecidePromotion(elapsed, remaining time.Duration, contacted bool, connectWait time.Duration) (PromoteDecision, problem.Problem) {
	disk := s.diskState()
	for i := range s.Peers {
		p := &s.Peers[i]
		if p.inTransition() && elapsed < settleTimeout {
			return PromoteLater, problem.Problem{Headline: fmt.Sprintf("the connection to %s is %s", p.name(), p.Connection)}
		}
		v, syncing := p.syncing()
		if !syncing || !v.isSyncTarget() || disk == UpToDate {
			continue
		}
		resync := problem.Problem{
			Headline: fmt.Sprintf("this node's data is %s and is resyncing from %s", disk, p.name()),
			Cause:    "the resync is at " + progress(&v),
		}
		// The kernel's estimate is unreliable until it has measured a speed. The resync may begin as late as connectWait.
		hasSpeed := v.Sync != nil && v.Sync.Speed > 0
		isStarting := !hasSpeed && elapsed < connectWait+settleTimeout
		if isStarting || v.syncEndsWithin(remaining) {
			return PromoteLater, resync
		}
		resync.Impact = "it cannot become Primary until the resync finishes"
		return PromoteNever, resync
	}

	mayConnect := s.expectsConnection()
	mayBeStale := !contacted && !s.anyConnected()
	if mayBeStale && mayConnect && elapsed < connectWait {
		return PromoteLater, problem.Problem{Headline: fmt.Sprintf("no connection to %s yet, whose data may be newer", s.peerNames())}
	}
	if s.awaitsComparison() {
		return s.comparisonDecision(elapsed, remaining)
	}
	return s.diskDecision(elapsed)
}

// awaitsComparison reports whether DRBD would promote this copy, although nobody knows whether the peer's is newer.
func (s *Status) awaitsComparison() bool {
	looksComplete := s.diskState() == UpToDate || s.diskState() == Consistent
	return s.Uncompared && looksComplete && !s.IsCurrent()
}

func (s *Status) comparisonDecision(elapsed, remaining time.Duration) (PromoteDecision, problem.Problem) {
	p := problem.Problem{
		Headline: "it has not been compared with " + s.peerNames() + " since it was added to the group, so that node may have newer data",
		Fix:      "bring that node online, and let DRBD connect\n" + forcedMoveFix,
	}
	if elapsed < firstConnectWait && remaining > 0 {
		return PromoteLater, p
	}
	return PromoteIfForced, p
}

// syncEndsWithin reports whether the volume's resync is expected to finish in less than d.
func (v *PeerVolume) syncEndsWithin(d time.Duration) bool {
	if v.Sync == nil || v.Sync.Stalled || strings.HasPrefix(v.Replication, "Paused") {
		return false
	}
	return v.Sync.Left > 0 && v.Sync.Left < d
}

// diskDecision decides by the state of this node's disk, once there is no peer to wait for.
func (s *Status) diskDecision(elapsed time.Duration) (PromoteDecision, problem.Problem) {
	disk := s.diskState()
	source, hasSource := s.upToDatePeer()
	switch {
	case disk == "Attaching" || disk == "Negotiating":
		if elapsed < settleTimeout {
			return PromoteLater, problem.Problem{Headline: "its disk is " + disk}
		}
		return PromoteNever, problem.Problem{Headline: "its disk is still " + disk, Fix: "read the kernel log: journalctl -k"}
	case (disk == UpToDate || disk == Consistent) && s.DiskHasFailed && !s.IsCurrent():
		return PromoteIfForced, problem.Problem{
			Headline: "its disk has failed earlier, and has not been compared with " + s.peerNames() + " since",
			Fix:      "bring that node back online\n" + forcedMoveFix,
		}
	case disk == UpToDate, disk == Consistent: // with DRBD 9, a Secondary that has lost its Primary is only Consistent
		return PromoteNow, problem.Problem{}
	case hasSource && (disk == Outdated || disk == Inconsistent):
		return PromoteNever, problem.Problem{Headline: fmt.Sprintf("its data is %s, and awaits the resync from %s", disk, source.name())}
	case disk == Outdated:
		return PromoteIfForced, problem.Problem{
			Headline: "its data is Outdated",
			Cause:    "the newer data is on " + s.peerNames(),
			Fix:      "bring that node back online\n" + forcedMoveFix,
		}
	case disk == Inconsistent && s.bothInconsistent():
		return PromoteNever, problem.Problem{
			Headline: "neither node is known to have good data",
			Cause:    "both are Inconsistent",
			Fix: "if the volume is new, finish it with haven drbd create " + phrase.Shell(s.Resource) + " DEVICE\n" +
				"if its metadata was lost, run once on the node whose data you want to keep: drbdadm primary --force " + phrase.Shell(s.Resource),
		}
	case disk == Inconsistent:
		return PromoteNever, problem.Problem{
			Headline: "its data is Inconsistent (partly old, partly new)",
			Cause:    "a resync was interrupted",
			Fix: "bring " + s.peerNames() + " back online and let the resync finish\n" +
				"only if that node is permanently lost, run: drbdadm primary --force " + phrase.Shell(s.Resource) + "\n" +
				"after forcing it, check the file system",
		}
	}
	noDisk := problem.Problem{Headline: fmt.Sprintf("this node has no disk for the resource (%s)", disk), Fix: s.failedDiskFix()}
	if disk == Diskless && hasSource {
		return PromoteThroughPeer, noDisk
	}
	return PromoteNever, noDisk
}

const forcedMoveFix = "only if it and its newer data are permanently lost, run: haven resource move GROUP NODE --force"

// promotionFlags returns the flags of drbdsetup primary, once DecidePromotion and Permit have allowed the promotion.
func (s *Status) promotionFlags() []string {
	if s.diskState() == Outdated {
		return []string{"--force"}
	}
	return nil
}

func (s *Status) bothInconsistent() bool {
	for i := range s.Peers {
		if p := &s.Peers[i]; p.Connected() && p.diskState() == Inconsistent {
			return true
		}
	}
	return false
}

// promote makes the node Primary of one resource. It retries, because DRBD detects a dead
// peer only by an unanswered ping, which each attempt sends (drbdsetup(8), ping-timeout).
func (a *Agent) promote(ctx context.Context, c *agents.Call, s Status, connectWait time.Duration) error {
	if s.Primary() {
		return nil
	}
	began := time.Now()
	k := a.kernel(c)
	connectWait = min(connectWait, process.Remaining(ctx)/2) // leave half of a short timeout for the promotion
	a.contacts.observe(&s)
	if err := k.keepUp(ctx, c.Log, &s, c.Permit); err != nil {
		if !s.Configured {
			return err
		}
		c.Log.Warn("cannot repair a DRBD resource before its promotion", "resource", s.Resource, "error", err)
	}
	a.protectBeforePromotion(ctx, c, s.Resource)

	tries := 0
	var lastReason diag.Message
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		current, err := k.Status(ctx, s.Resource)
		switch {
		case err != nil:
			return err
		case current[0].Primary():
			return nil
		case !current[0].Configured:
			return diag.Errorf("%s is down: see haven drbd status", s.Resource)
		}

		current[0].Uncompared = a.needsComparison(c, s.Resource)
		contacted := a.contacts.observe(&current[0])
		decision, reason := current[0].DecidePromotion(time.Since(began), process.Remaining(ctx)-deadlineMargin, contacted, connectWait)
		switch current[0].Permit(decision, c.AcceptsLoss, c.MayUsePeer) {
		case PromoteNever:
			return diag.Errorf("cannot promote %s to Primary: %s%s", s.Resource, diag.Own(agents.Describe(reason)), diag.Own(splitBrainSuffix(k, &current[0])))
		case PromoteLater:
			lastReason = diag.Message{Cause: agents.Describe(reason)}
		case PromoteNow:
			tries++
			err := k.changeState(ctx, &current[0], "primary", current[0].promotionFlags()...)
			switch {
			case err == nil:
				current, err = k.Status(ctx, s.Resource)
				if err == nil && current[0].Primary() {
					return nil
				}
				lastReason = diag.Message{Cause: "drbdsetup primary succeeded, but the resource is not Primary"}
			case ctx.Err() == nil:
				if err := k.explainRefusal(ctx, err, &current[0]); err != nil {
					return err
				}
				lastReason = diag.Of(err)
				lastReason.Cause += promoteHint(err.Error(), &current[0])
			case lastReason == (diag.Message{}): // timed out, and there is no better reason to report
				return err
			}
		}

		retry := waitForRetry(ctx, backoff)
		if !retry {
			return diag.Errorf("%s did not become Primary within %v (%s): %s",
				s.Resource, time.Since(began).Round(time.Second/10), diag.Own(phrase.Count(tries, "try")), lastReason)
		}
	}
}

// needsComparison returns Status.Uncompared for a start. A start outside a cluster has no group that could be new, and a
// forced move need not wait for a peer that the operator has given up.
func (a *Agent) needsComparison(c *agents.Call, resource string) bool {
	return c.Grant != 0 && !c.AcceptsLoss && a.keeper.comparisons.isMissing(a.kernel(c), resource)
}

// promoteHint explains a refusal by the kernel. The numbers are drbd_state_rv in linux/drbd.h.
func promoteHint(text string, s *Status) string {
	switch {
	case containsAny(text, "(-1)", "(-10)"):
		return fmt.Sprintf(" (%s is Primary, or is not yet known to be dead)", s.peerNames())
	case lacksHandlersConsent(text, s):
		return fmt.Sprintf(" (DRBD's fence-peer handler has not confirmed that %s is outdated or fenced: journalctl -t haven-drbd)", s.peerNames())
	}
	return ""
}

// lacksHandlersConsent reports whether the kernel has refused a promotion because the peer may have newer data.
func lacksHandlersConsent(text string, s *Status) bool {
	return strings.Contains(text, "(-7)") || strings.Contains(text, "(-2)") && s.diskState() == Consistent
}

// explainRefusal returns an error if a promotion was refused because the kernel cannot call the handler. Another
// attempt would only delay the error.
func (k *Kernel) explainRefusal(ctx context.Context, refusal error, s *Status) error {
	if !lacksHandlersConsent(refusal.Error(), s) {
		return nil
	}
	p, found := k.handlerObstacle(ctx, s.Resource)
	if !found {
		return nil
	}
	p.Impact = ""
	return diag.Errorf("cannot promote %s: %s", diag.Own(s.Resource), diag.Message{Cause: agents.Describe(p), Output: p.Output})
}

// demote makes the node Secondary.
func demote(ctx context.Context, k *Kernel, s Status) error {
	if !s.Primary() {
		return nil
	}
	began := time.Now()
	tries := 0
	var lastReason diag.Message
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		tries++
		err := k.changeState(ctx, &s, "secondary")
		if err != nil && (ctx.Err() == nil || lastReason == diag.Message{}) {
			lastReason = diag.Of(err)
		}
		current, err := k.Status(ctx, s.Resource)
		if err == nil {
			s = current[0]
		} else if ctx.Err() == nil {
			return err
		}
		if !s.Primary() {
			return nil
		}

		retry := waitForRetry(ctx, backoff)
		if !retry {
			var minors []int
			for _, d := range s.Volumes {
				minors = append(minors, d.Minor)
			}
			text := "found no process or device that holds it open"
			if holders := k.holders(minors); len(holders) > 0 {
				text = "it is held open by " + strings.Join(holders, ", ")
			}
			return diag.Errorf("%s did not become Secondary within %v (%s): %s; %s",
				s.Resource, time.Since(began).Round(time.Second/10), diag.Own(phrase.Count(tries, "try")), diag.Own(text), lastReason)
		}
	}
}

// waitForRetry waits, and reports whether there is time for another try.
func waitForRetry(ctx context.Context, d time.Duration) bool {
	if process.Remaining(ctx) < d+deadlineMargin {
		return false
	}
	err := process.Pause(ctx, d)
	return err == nil
}
