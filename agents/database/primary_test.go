package database

import (
	"testing"
	"time"
)

func TestAFullDiskIsNotTheReplicasFault(t *testing.T) {
	for _, full := range []bool{false, true} {
		play(t, primary, func(f *fake) {
			if full {
				f.dirs = append(f.dirs, "/proc")
			}
			f.replicas = []Replica{{Node: "n2"}}
			f.assign(leadInSync)
			f.set(func() { f.position++ })
			f.pass(time.Minute)
			if r := f.report(); r.Replicas[0].KeepsUp != full {
				f.t.Errorf("full: %v: %+v", full, r)
			}
		})
	}
}
