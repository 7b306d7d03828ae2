package disk

import "time"

const (
	// Interval is the time that must pass between two calls of Watcher.Sample.
	Interval = time.Second
	// failedProbePause is the pause after a probe has failed. The kernel logs each I/O error.
	failedProbePause = 10 * time.Second
	// answerLifetime is how long the last answer of a disk counts as evidence, if no probe can get a new answer.
	answerLifetime = 10 * time.Second
	// pathProbeDelay is how long a multipath device must leave requests waiting before its paths are probed.
	pathProbeDelay = 3 * time.Second
)

// Sample is the condition of a disk.
type Sample struct {
	// Waiting is for how long the disk has completed no request, although at least one was waiting. However slow the
	// disk is, each completed request sets Waiting to zero.
	Waiting time.Duration
	// Works means that the disk has completed a request in the last 10 s, and that its last probe has not failed.
	Works bool
	// PathWorks means that requests are waiting on a multipath device, one of whose paths works. The kernel is then
	// probably about to switch to that path.
	PathWorks bool
}

// Watcher measures disks. It is not safe for concurrent use.
//
// It has no clock, but counts its samples. So a pause of the program or the machine never counts against a disk.
type Watcher struct {
	sys       Sysfs
	prober    prober
	histories map[Disk]*history
}

// history is what the previous samples have shown about a disk.
type history struct {
	completions string
	below       string     // the completions of the devices that the disk is built on
	lastResult  probePhase // of the newest probe that has ended
	sinceResult time.Duration
	sinceAnswer time.Duration // since the disk has completed any request
	waiting     time.Duration
}

// NewWatcher returns a Watcher for this machine. The first probe starts a child process, which Close ends.
func NewWatcher() *Watcher {
	return &Watcher{sys: Sys, prober: newChildProber()}
}

// Close tells the child process to exit, without waiting for that. The Watcher may be used again afterwards.
func (w *Watcher) Close() {
	w.prober.close()
	w.prober = newChildProber() // the old child cannot exit while a disk hangs
}

// Sample returns the condition of each of the disks, and forgets all other disks. It never waits for a disk.
func (w *Watcher) Sample(disks []Disk) map[Disk]Sample {
	previous := w.histories
	w.histories = map[Disk]*history{}
	sampleOnce := func(d Disk) Sample {
		if w.histories[d] == nil {
			w.histories[d] = w.advance(d, previous[d])
		}
		h := w.histories[d]
		return Sample{Waiting: h.waiting, Works: h.lastResult == probeAnswered && h.sinceAnswer <= answerLifetime}
	}

	samples := map[Disk]Sample{}
	for _, d := range disks {
		s := sampleOnce(d)
		if s.Waiting >= pathProbeDelay {
			for _, path := range w.sys.paths(d) {
				if sampleOnce(path).Works {
					s.PathWorks = true
				}
			}
		}
		samples[d] = s
	}
	return samples
}

// advance adds one Interval to the history of a disk, which is nil at first, and begins a probe if one is needed.
func (w *Watcher) advance(d Disk, h *history) *history {
	completions := w.sys.completions(d.Name)
	phase := w.prober.collect(d.Path)
	if h == nil {
		w.prober.begin(d.Path)
		return &history{completions: completions}
	}

	h.sinceResult += Interval
	h.sinceAnswer += Interval
	if phase == probeAnswered || phase == probeFailed {
		h.lastResult = phase
		h.sinceResult = 0
	}
	answered := completions != h.completions || phase == probeAnswered
	h.completions = completions
	// One large write or discard of a volume may consist of many requests to the disks below it.
	below := w.sys.completionsBelow(d.Name)
	worksBelow := below != h.below
	h.below = below

	switch {
	case answered:
		h.sinceAnswer = 0
		h.waiting = 0
	case phase == probeWaiting, !worksBelow && w.sys.isWriting(d.Name):
		// A probe is not needed, and would hide a disk that still reads while its writes hang.
		h.waiting += Interval
		return h
	default:
		h.waiting = 0
	}
	if h.needsProbe() {
		w.prober.begin(d.Path)
	}
	return h
}

// needsProbe reports whether the counters leave in doubt that the disk works. The counters include requests that have
// failed.
func (h *history) needsProbe() bool {
	switch h.lastResult {
	case probeAnswered:
		return h.sinceAnswer > 0
	case probeFailed:
		return h.sinceResult >= failedProbePause
	}
	return true
}
