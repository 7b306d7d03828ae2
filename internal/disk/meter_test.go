package disk

import (
	"testing"
	"time"
)

// work is what a disk completes in three seconds.
type work struct {
	reads, writes       uint64
	readTime, writeTime time.Duration
}

// loadAfter returns the Load after the disk has done each work for three seconds.
func loadAfter(all ...work) Load {
	var m Meter
	r := Reading{At: time.Unix(0, 0)}
	load := m.Add(r)
	for _, w := range all {
		r.At = r.At.Add(3 * time.Second)
		r.Reads += w.reads
		r.Writes += w.writes
		r.ReadTime += w.readTime
		r.WriteTime += w.writeTime
		load = m.Add(r)
	}
	return load
}

func repeated(times int, w work) (all []work) {
	for range times {
		all = append(all, w)
	}
	return all
}

func TestLoad(t *testing.T) {
	dying := work{writes: 12, writeTime: 3 * time.Second}
	healthy := work{writes: 300, writeTime: 90 * time.Millisecond}
	for name, c := range map[string]struct {
		work []work
		want Load
	}{
		"idle":                {repeated(10, work{}), Load{}},
		"healthy":             {repeated(10, healthy), Load{Latency: time.Millisecond}},
		"slow for 27 s":       {repeated(9, dying), Load{}},
		"slow for 30 s":       {append(repeated(5, healthy), repeated(10, dying)...), Load{300 * time.Millisecond, true}},
		"recovered just now":  {append(repeated(10, dying), healthy), Load{Latency: 70 * time.Millisecond}},
		"slow and rarely hit": {repeated(10, work{writes: 2, writeTime: 500 * time.Millisecond}), Load{Latency: 300 * time.Millisecond}},
		"a long queue":        {repeated(10, work{writes: 300, writeTime: 5 * time.Minute}), Load{10 * time.Millisecond, true}},
		"busy with reads": {
			repeated(10, work{reads: 570, readTime: time.Minute, writes: 30, writeTime: 3 * time.Second}), Load{5 * time.Millisecond, true},
		},
	} {
		if got := loadAfter(c.work...); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestLoadStartsOverWithTheCounters(t *testing.T) {
	var m Meter
	begin := time.Unix(0, 0)
	m.Add(Reading{At: begin, Writes: 1000, WriteTime: time.Hour})
	if got := m.Add(Reading{At: begin.Add(LoadWindow), Writes: 1001}); got != (Load{}) {
		t.Errorf("got %+v", got)
	}
}
