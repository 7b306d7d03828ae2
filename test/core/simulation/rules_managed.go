package simulation

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// I52: when the faults have ended, no edit is left pending, and no group is left unmanaged.

// finishEdit is the command that ends all faults and all maintenance. The operator's newest file must then come in force,
// if need be by another apply. Unlike settle, it cleans up only after failures, because a cleanup probes again and
// would hide a group that is stuck.
func (c *command) finishEdit() error {
	w := c.w
	if err := w.validateFile(); err != nil {
		return err
	}
	w.endFaults()
	w.Run(3 * time.Second)
	for range 2 {
		w.recoverFromFaults()
		n := w.member()
		if w.violation != nil || n.daemon.status().Digest == w.file.Digest() {
			return nil
		}
		answer := w.apply(n, false)
		w.Run(time.Second)
		if answer.result.Code == api.CodeUnsatisfied {
			w.applyWhileStopped()
		}
	}
	w.recoverFromFaults()
	if last := w.ops.lastEdit(); w.violation == nil && w.member().daemon.status().Digest != w.file.Digest() {
		w.violate("I52", "the edit is not in force, though the faults have ended: %d %s", last.result.Code, last.result.Text)
	}
	return nil
}

// applyWhileStopped makes an edit in the way that the cluster asks for if apart or after connects the groups. The operator
// stops the groups, applies the file, and starts the groups again.
func (w *World) applyWhileStopped() {
	orderAll := func(verb api.Verb) {
		n := w.member()
		if n == nil || w.violation != nil {
			return
		}
		for _, g := range n.activeConfig().Groups {
			w.request(n, api.Request{Verb: verb, Group: g.Name})
		}
		w.Run(3 * time.Second)
		w.recoverFromFaults()
	}
	orderAll(api.RequestStop)
	if n := w.member(); n != nil && w.violation == nil {
		w.apply(n, false)
		w.Run(3 * time.Second)
		w.recoverFromFaults()
	}
	orderAll(api.RequestStart)
}

func (ops *operators) lastEdit() *issuedRequest {
	for _, req := range slices.Backward(ops.requests) {
		if req.request.Verb == api.RequestConfig {
			return req
		}
	}
	return nil
}

// recoverFromFaults waits until a cluster without faults is at rest, and checks I7 and I52.
func (w *World) recoverFromFaults() {
	w.awaitCoordinator()
	w.endMaintenance()
	violation := w.awaitSettled(w.settleTimeout() + maxUnkillableTime)
	hasFailed := func(name string) bool {
		g := w.rules.group(name)
		return g.failedWithin(w.now, w.now-g.cleanedAt) || len(g.failedStops) > 0
	}
	if names := w.rules.groupNames(); slices.ContainsFunc(names, hasFailed) {
		for _, name := range names { // a failure follows its resource into another group
			w.cleanup(name)
		}
		violation = w.awaitSettled(w.settleTimeout())
	}
	if violation != nil {
		w.violate(violation.Rule, "%s", violation.Text)
	}
	w.awaitManaged()
	w.awaitRoles()
}

// awaitCoordinator waits until all nodes have the same coordinator and configuration.
func (w *World) awaitCoordinator() {
	for end := w.now + w.settleTimeout(); w.now < end && w.violation == nil; w.Run(time.Second) {
		w.powerOnAll()
		w.rejoin()
		if _, violation := w.agreedStatus(); violation == nil {
			return
		}
	}
}

// awaitManaged checks I52 when all faults and all maintenance have ended.
func (w *World) awaitManaged() {
	for end := w.now + w.settleTimeout(); w.violation == nil && w.findUnmanaged() != ""; w.Run(time.Second) {
		if w.now >= end {
			w.violate("I52", "%s", w.findUnmanaged())
		}
	}
}

// findUnmanaged describes something that Haven has left undone or does not look after, or returns "".
func (w *World) findUnmanaged() string {
	for _, n := range w.nodes {
		if !n.responsive() || !n.inNewestFile() {
			continue
		}
		if n.daemon.status().Pending != "" {
			return n.name + " still shows a pending configuration"
		}
		if n.showsMaintenance() {
			return n.name + " still shows maintenance"
		}
		for _, r := range n.resources {
			if !r.isLookedAfter() {
				return fmt.Sprintf("%s runs on %s, and is not managed there", r.key, n.name)
			}
		}
	}
	return ""
}

// isLookedAfter reports whether a resource that its owner runs would be noticed if it died, and would go away with a dead
// daemon if it is an address.
func (r *resource) isLookedAfter() bool {
	gs := r.n.groupStatus(r.group)
	if r.state != stateRunning || gs == nil || gs.Owner != r.n.nodeName() {
		return true // I7 judges that
	}
	if r.def.Address {
		return r.lifetime != protocol.LifetimeForever || gs.Permanent
	}
	def, _ := r.n.activeConfig().Group(r.group)
	i := slices.IndexFunc(def.Resources, func(res config.Resource) bool { return sameResource(res, r.def) })
	if i < 0 {
		return false
	}
	return r.faults().noStatus || r.n.w.now-r.operatedAt <= def.Resources[i].MonitorInterval+def.Resources[i].MonitorTimeout
}
