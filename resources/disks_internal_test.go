package resources

import (
	"testing"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/disk"
)

func TestDiskPhase(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		timeout time.Duration
		sample  disk.Sample
		want    protocol.DiskPhase
	}{
		{0, disk.Sample{}, protocol.DiskInDoubt},
		{0, disk.Sample{Works: true, Waiting: s}, protocol.DiskAnswers},
		{0, disk.Sample{Works: true, Waiting: 2 * s}, protocol.DiskSlow},
		{0, disk.Sample{Works: true, Waiting: 9 * s}, protocol.DiskSlow},
		{0, disk.Sample{Works: true, Waiting: 10 * s}, protocol.DiskStalled},
		{0, disk.Sample{Waiting: 2 * s}, protocol.DiskSilent},
		{0, disk.Sample{Waiting: 29 * s}, protocol.DiskStalled},
		{0, disk.Sample{Waiting: 30 * s}, protocol.DiskHung},
		{0, disk.Sample{Waiting: 209 * s, PathWorks: true}, protocol.DiskStalled},
		{0, disk.Sample{Waiting: 210 * s, PathWorks: true}, protocol.DiskHung},
		{12 * s, disk.Sample{Works: true, Waiting: 4 * s}, protocol.DiskStalled},
		{12 * s, disk.Sample{Waiting: 12 * s}, protocol.DiskHung},
		{time.Hour, disk.Sample{Waiting: 10 * s}, protocol.DiskStalled},
	} {
		if got := diskPhase(c.sample, &config.Cluster{StorageTimeout: c.timeout}); got != c.want {
			t.Errorf("%+v with a timeout of %v: phase %d, want %d", c.sample, c.timeout, got, c.want)
		}
	}
}
