package filesystem

import (
	"strings"
	"testing"
	"time"
)

func TestWhatCountsAsProgress(t *testing.T) {
	const duration = 3 * time.Hour
	for _, test := range []struct {
		name   string
		change func(*workSample) // for each sample
		want   time.Duration     // for how long that counts
	}{
		{"nothing", func(*workSample) {}, 0},
		{"monitors of the disk", func(s *workSample) { s.read += 3 * 4096 }, 0},
		{"reads from a very slow disk", func(s *workSample) { s.program.Bytes += 4096 }, duration},
		{"reads by the kernel's threads", func(s *workSample) { s.read += 1 << 20 }, duration},
		{"writeback", func(s *workSample) { s.written += 4096 }, duration},
		{"an endless loop", func(s *workSample) { s.program.CPU += sampleInterval }, maxComputing},
	} {
		began := time.Now()
		meter := workMeter{lastIO: began, lastWork: began}
		var sample workSample
		var got time.Duration
		for elapsed := time.Duration(0); elapsed < duration; elapsed += sampleInterval {
			test.change(&sample)
			if meter.add(sample, began.Add(elapsed)) {
				got += sampleInterval
			}
		}
		text := meter.describe(began.Add(duration))
		if got != test.want || strings.Contains(text, "no progress") != (got < duration) {
			t.Errorf("%s counts for %v, want %v; the status says %q", test.name, got, test.want, text)
		}
	}
}
