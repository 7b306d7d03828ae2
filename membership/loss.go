package membership

import (
	"slices"
	"time"
)

// One probe per second would take minutes to tell packet loss from chance, and could not tell loss from a short outage
// at all. So a link that has lost a probe gets bursts of probes. Packet loss takes a part of each burst, while an
// outage takes the whole burst.
const (
	burstSize = 20

	lossWindow     = 10 // rounds from which the loss is computed
	minLossyRounds = 3  // lossy rounds in the window before loss is reported; a stalled machine spoils one or two
	minLoss        = 5  // percent; less is not reported
	lossStep       = 10 // percentage points by which the loss must differ from the reported one to replace it

	// The loss is over when this many probes should have been lost at the reported rate, and none was. That
	// happens by chance once in e^10 = 22,000 times.
	missingLosses = 10

	// An outage of this many rounds ends the measurement, because the link that comes back may be a better one. A
	// shorter outage does not: behind a policer, the peer's bursts can displace a few whole rounds.
	longOutage = 10

	rttWindow = 8 // rounds of which the shortest round trip counts; a busy machine only adds delay
)

// probeRound counts the probes that were sent over a link at one time.
type probeRound struct {
	at             int64 // in nanoseconds since the transport's epoch
	sent, answered int
	rtt            time.Duration // of the first answer
	heard          bool          // some probe was answered meanwhile, if only a repetition
}

// lossMeter measures the packet loss and the round-trip time of one link. Its results change rarely, because
// each change is gossiped. It is not safe for concurrent use.
type lossMeter struct {
	sent, lost uint64 // all probes since the start

	loss   int           // in percent of the probes, a multiple of 5
	rtt    time.Duration // whole milliseconds, within a factor of two; 0: not known yet
	outage bool          // nothing was answered in two rounds in a row, or since

	current    probeRound
	unanswered int             // the newest rounds in a row in which nothing was answered
	window     []probeRound    // the newest rounds since a probe was lost; empty: the link is healthy
	lossless   int             // probes answered since the last lost one
	rtts       []time.Duration // of the newest answered rounds
}

// measuring reports whether the link needs bursts.
func (m *lossMeter) measuring() bool { return m.unanswered > 0 || len(m.window) > 0 }

// begin begins a round of count probes that all carry the time at.
func (m *lossMeter) begin(at int64, count int) {
	m.current = probeRound{at: at, sent: count}
	m.sent += uint64(count)
}

// recordEcho records the answer to a probe that was sent at that time.
func (m *lossMeter) recordEcho(at int64, rtt time.Duration) {
	m.outage = false
	r := &m.current
	r.heard = true
	if at != r.at || r.answered == r.sent {
		return
	}
	if r.answered == 0 {
		r.rtt = rtt
	}
	r.answered++
}

// finish ends the current round, if there is one: what is not answered by now is lost.
func (m *lossMeter) finish() {
	r := m.current
	m.current = probeRound{}
	if r.sent == 0 {
		return
	}
	m.lost += uint64(r.sent - r.answered)
	if r.answered == 0 {
		m.outage = m.unanswered > 0 && !r.heard
		m.unanswered++
		if m.outage && m.unanswered >= longOutage {
			m.endMeasurement()
		}
		return
	}
	m.unanswered = 0
	m.updateRTT(r.rtt)
	m.updateLoss(r)
}

func (m *lossMeter) updateRTT(sample time.Duration) {
	m.rtts = appendNewest(m.rtts, sample, rttWindow)
	shortest := max(slices.Min(m.rtts).Round(time.Millisecond), time.Millisecond)
	// One sample may be from a machine that is busy with its start.
	if len(m.rtts) > 1 && (shortest > 2*m.rtt || 2*shortest <= m.rtt) {
		m.rtt = shortest
	}
}

// updateLoss takes a round in which something was answered.
func (m *lossMeter) updateLoss(r probeRound) {
	m.lossless += r.sent
	if r.answered < r.sent {
		m.lossless = 0
	}
	if m.isOver() {
		m.endMeasurement()
		return
	}

	m.window = appendNewest(m.window, r, lossWindow)
	var sent, lost, lossyRounds int
	for _, past := range m.window {
		sent += past.sent
		lost += past.sent - past.answered
		if past.answered < past.sent {
			lossyRounds++
		}
	}
	measured := 100 * lost / sent
	differs := m.loss == 0 || max(measured-m.loss, m.loss-measured) >= lossStep
	if lossyRounds >= minLossyRounds && measured >= minLoss && differs {
		m.loss = (measured + 2) / 5 * 5
	}
}

func (m *lossMeter) endMeasurement() {
	m.window = nil
	m.loss = 0
}

// isOver reports whether enough probes in a row were answered to end the measurement.
func (m *lossMeter) isOver() bool {
	switch {
	case m.lossless == 0:
		return false
	case len(m.window) == 0:
		return true
	case m.loss == 0:
		return m.lossless >= minLossyRounds*burstSize
	}
	return m.lossless*m.loss >= 100*missingLosses
}

// appendNewest appends v, and drops the oldest values beyond limit.
func appendNewest[T any](values []T, v T, limit int) []T {
	values = append(values, v)
	return slices.Delete(values, 0, max(len(values)-limit, 0))
}
