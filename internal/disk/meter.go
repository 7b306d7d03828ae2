package disk

import "time"

// LoadWindow is the time that a Load describes.
const LoadWindow = 30 * time.Second

// Load is how fast a disk has worked during the last LoadWindow. It is zero if the disk has completed no write.
type Load struct {
	// Latency is the mean time that the disk has needed for a read or write. Time that several requests have waited
	// together counts only once, so that a long queue does not make a healthy disk look slow. The value is rounded up to
	// one significant digit of milliseconds, so that it rarely changes.
	Latency time.Duration
	// HoldsUpWrites means that writes were waiting for at least half of the time between any two readings.
	HoldsUpWrites bool
}

// Reading is the state of a block device's counters at one moment (Documentation/block/stat.rst).
type Reading struct {
	At                  time.Time
	Reads, Writes       uint64
	ReadTime, WriteTime time.Duration // summed over the completed requests
	IsWriting           bool          // writes are in flight
}

// Read returns the counters of the named block device. They are zero if there is no such device. Read never waits for the
// device.
func (sys Sysfs) Read(name string, now time.Time) Reading {
	c := sys.counters(name)
	return Reading{
		At: now, Reads: c.Reads, Writes: c.Writes, ReadTime: c.ReadTime, WriteTime: c.WriteTime,
		IsWriting: sys.isWriting(name),
	}
}

// Meter derives the Load of one disk from readings that are a few seconds apart. The zero value is ready. A Meter is not
// safe for concurrent use.
type Meter struct {
	readings []Reading // the oldest first
}

// minReadingGap is the shortest time between two readings. In less time, even a busy disk may happen to be idle.
const minReadingGap = 2 * time.Second

// Add records a reading, and returns the Load. The Load is zero until the readings cover LoadWindow.
func (m *Meter) Add(r Reading) Load {
	switch n := len(m.readings); {
	case n == 0, r.precedes(m.readings[n-1]):
		m.readings = []Reading{r}
	case r.At.Sub(m.readings[n-1].At) >= minReadingGap:
		m.readings = append(m.readings, r)
	}
	last := m.readings[len(m.readings)-1]
	for len(m.readings) > 1 && last.At.Sub(m.readings[1].At) >= LoadWindow {
		m.readings = m.readings[1:]
	}
	first := m.readings[0]
	if last.At.Sub(first.At) < LoadWindow || last.Writes == first.Writes {
		return Load{}
	}

	load := Load{HoldsUpWrites: true}
	var busy time.Duration
	for i, after := range m.readings[1:] {
		before := m.readings[i]
		elapsed := after.At.Sub(before.At)
		writeTime := after.WriteTime - before.WriteTime
		if writeTime == 0 && before.IsWriting && after.IsWriting {
			writeTime = elapsed // the kernel counts the time of a request only when it completes
		}
		busy += min(writeTime+after.ReadTime-before.ReadTime, elapsed)
		load.HoldsUpWrites = load.HoldsUpWrites && writeTime >= elapsed/2
	}
	requests := last.Reads - first.Reads + last.Writes - first.Writes
	load.Latency = roundUp(busy / time.Duration(requests))
	return load
}

// precedes reports whether a counter is lower than in another reading, as after an overflow or on a new device.
func (r Reading) precedes(other Reading) bool {
	return r.Reads < other.Reads || r.Writes < other.Writes || r.ReadTime < other.ReadTime || r.WriteTime < other.WriteTime
}

// roundUp rounds up to one significant digit of milliseconds, and to at least 1 ms.
func roundUp(d time.Duration) time.Duration {
	unit := time.Millisecond
	for d > 10*unit {
		unit *= 10
	}
	return max((d + unit - 1).Truncate(unit), unit)
}
