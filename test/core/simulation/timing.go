package simulation

import (
	"fmt"
	"time"

	"haven/cluster/protocol"
	"haven/config"
)

// auditedTiming is the timing by which the rules judge. It is that of the operator's file. Around a
// change it is the longest that a node may be using.
type auditedTiming struct {
	config.Timing
	Initdead       time.Duration
	longestPromise time.Duration // of a voter
	shortLease     bool          // a node may have a grace that is too short for whole seconds
	differedAt     time.Duration // the last time that a node was using another timing than the file's
}

func (w *World) timingOf(c *config.Cluster) auditedTiming {
	return auditedTiming{
		Timing:         c.Timing(),
		Initdead:       c.Initdead,
		longestPromise: c.Deadtime - c.Keepalive,
		shortLease:     leaseGrace(c.Timing()) < 2*lastRearm,
		differedAt:     w.now,
	}
}

// allowTiming makes the rules allow for the timing of a configuration.
func (w *World) allowTiming(c *config.Cluster) {
	t := &w.timing
	o := w.timingOf(c)
	t.Keepalive = max(t.Keepalive, o.Keepalive)
	t.Deadtime = max(t.Deadtime, o.Deadtime)
	t.Initdead = max(t.Initdead, o.Initdead)
	t.longestPromise = max(t.longestPromise, o.longestPromise)
	t.shortLease = t.shortLease || o.shortLease
	t.differedAt = w.now
}

// watchTiming reverts to the file's timing once all daemons use it, and every lease and heal that began
// under another timing must have ended.
func (w *World) watchTiming() {
	if !w.retimed {
		return
	}
	settled := protocol.Timing{
		Keepalive: w.file.Keepalive,
		Deadtime:  w.file.Deadtime,
		Grace:     w.file.Timing().Grace(max(config.Slack, 4*maxStoreLatency)),
	}
	for _, n := range w.nodes {
		if n.daemon == nil {
			continue
		}
		if c := n.activeConfig(); c.Timing() != w.file.Timing() || n.timing != settled || n.daemon.publishedStatus().Pending != "" {
			w.allowTiming(c)
			w.allowTiming(&config.Cluster{Keepalive: n.timing.Keepalive, Deadtime: n.timing.Deadtime})
		}
	}
	if w.now-w.timing.differedAt > w.healTimeout()+w.grace() {
		w.timing = w.timingOf(&w.file)
	}
}

// setTiming sets a key of the timing, and reports whether it is one.
func setTiming(c *config.Cluster, key, value string) (ok bool, err error) {
	switch key {
	case "keepalive":
		c.Keepalive, err = time.ParseDuration(value)
	case "deadtime":
		c.Deadtime, err = time.ParseDuration(value)
	case "warntime":
		c.Warntime, err = time.ParseDuration(value)
	case "initdead":
		c.Initdead, err = time.ParseDuration(value)
	case "profile":
		if _, known := profiles[value]; !known {
			return true, fmt.Errorf("unknown profile %q", value)
		}
		c.Profile = value
	default:
		return false, nil
	}
	return true, err
}

// completeTiming fills in the times that are zero.
func completeTiming(c *config.Cluster) {
	defaults := func(d *time.Duration, value time.Duration) {
		if *d == 0 {
			*d = value
		}
	}
	defaults(&c.Keepalive, profiles[c.Profile][0])
	defaults(&c.Deadtime, profiles[c.Profile][1])
	defaults(&c.Warntime, c.Deadtime/2)
	defaults(&c.Initdead, 2*c.Deadtime)
}

// retime replaces the timing in the operator's file.
func (c *command) retime() error {
	w := c.w
	f := &c.w.file
	f.Profile = "normal"
	f.Keepalive = 0
	f.Deadtime = 0
	f.Warntime = 0
	f.Initdead = 0
	err := c.options(func(key, value string) error {
		ok, err := setTiming(f, key, value)
		if !ok {
			return fmt.Errorf("unknown option")
		}
		return err
	})
	completeTiming(f)
	if !w.explicit["fence_delay"] && len(f.Fencing) > 0 {
		f.FenceDelay = f.Deadtime + 10*time.Second
	}
	w.retimed = true
	w.ops.configs[f.Digest()] = *f
	w.allowTiming(f)
	return err
}
