package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// past gives a cluster a history: a group is renamed, shortened, deleted and added again, the whole cluster is stopped,
// and the key is rotated, often while a node is away. Routine restarts follow. Whether a snapshot has replaced those
// entries by then depends on the cluster's option snapshots.
func (d *generator) past(seed uint64) {
	d.random = newRandom(seed, 90)
	if d.chance(0.65) || d.ended() {
		return
	}
	d.at = d.afterFaults()
	g := &pastGroup{name: "past", line: d.group("past", 8)}
	if len(d.data) > 0 && d.chance(0.6) {
		data := pick(d, d.data...)
		g = &pastGroup{name: data.name, line: data.line}
	}
	d.redefine(d.at, g.line)
	d.then("apply %s", pick(d, d.workers...))
	d.rest()

	for range 2 + d.random.IntN(4) {
		d.set++
		away := pick(d, d.nodes...)
		at := pick(d, slices.DeleteFunc(slices.Clone(d.workers), func(n string) bool { return n == away })...)
		fault := pick(d, "", "", "crash", "kill", "leave", "cut", "pause")
		if fault != "" {
			d.then("%s %s", fault, away)
			d.wait(0, pick(d, d.keepalive, 6*d.deadtime))
		}
		for range pick(d, 1, 1, 2) {
			d.pastEvent(g, at)
			d.wait(0, pick(d, d.keepalive, 6*d.deadtime))
		}
		d.rest()
		d.then("handback")
		d.wait(time.Millisecond, d.deadtime)
		if fault != "" && d.chance(0.3) {
			d.then("crash %s", away)
		}
		d.then("endfaults")
		d.rest()
		d.then("handback")
	}

	d.set++
	d.then("settle")
	d.then("handback")
	for range 1 + d.random.IntN(3) {
		d.then("run %s", 15*time.Second+2*d.deadtime)
		d.then("%s %s", pick(d, "renew", "reboot"), pick(d, d.nodes...))
	}
}

// pastGroup is the group that past changes.
type pastGroup struct {
	name    string
	line    string // its group command
	deleted bool
}

// pastEvent draws one operation of an administrator, who works on the node at.
func (d *generator) pastEvent(g *pastGroup, at string) {
	switch event := pick(d, "rename", "rename", "shorten", "shorten", "delete", "delete", "stop-all", "rotate"); {
	case event == "stop-all":
		d.stopAll(at)
		return
	case event == "rotate":
		d.then("rotate")
		return
	case g.deleted:
		g.deleted = false
		d.then("%s", g.line)
	case event == "delete":
		g.deleted = true
		d.then("ungroup %s", g.name)
	case event == "rename":
		name := fmt.Sprintf("past%d", d.random.IntN(3))
		d.then("ungroup %s", g.name)
		g.line = strings.Replace(g.line, g.name, name, 1)
		g.name = name
		d.then("%s", g.line)
	default:
		parts := strings.SplitN(g.line, `"`, 3)
		words := strings.Fields(parts[1]) // the preferred nodes come first
		if len(words) == 2 {
			words = append(words, fmt.Sprintf("service%d", len(d.script.Actions)))
		} else {
			i := 1 + d.random.IntN(len(words)-1)
			words = slices.Delete(words, i, i+1)
		}
		g.line = parts[0] + `"` + strings.Join(words, " ") + `"` + parts[2]
		d.then("%s", g.line)
	}
	d.then("apply %s", at)
}

// stopAll stops the whole cluster, often powers it off, and starts it again.
func (d *generator) stopAll(at string) {
	d.then("order %s stop-all", at)
	d.rest()
	if d.chance(0.6) {
		d.then("crash all")
		for _, n := range d.nodes {
			d.add(d.at+time.Second+d.upTo(3*d.deadtime), "boot %s", n)
		}
		d.rest()
		d.rest()
	}
	d.then("order %s start-all", at)
}
