package simulation

import "testing"

// BenchmarkSeeds measures the speed of the simulator. With -cpuprofile it shows where a campaign spends its time.
func BenchmarkSeeds(b *testing.B) {
	const seeds = 64 // enough to have every kind of seed
	for b.Loop() {
		campaign := Campaign{From: 1, Seeds: seeds, Workers: 1}
		campaign.Run()
	}
	b.ReportMetric(float64(seeds*b.N)/b.Elapsed().Seconds(), "seeds/s")
}
