package director

import (
	"testing"
	"time"

	"haven/agents/ipvs/director/ipvs"
)

// The kernel's counters wrap at 32 bits, its byte counters at 64. They are reset by
// ipvsadm -Z, and when Haven restores the table after an ipvsadm -C.
func TestCountersThatGoBack(t *testing.T) {
	const far = 1<<32 - 100
	for name, c := range map[string]struct {
		was, is     ipvs.Stats
		connections uint64 // expected increase
		bytes       uint64
	}{
		"increase":          {ipvs.Stats{Connections: 5, BytesIn: 7}, ipvs.Stats{Connections: 8, BytesIn: 9}, 3, 2},
		"32-bit wrap":       {ipvs.Stats{Connections: far, BytesIn: 7}, ipvs.Stats{Connections: 50, BytesIn: 7}, 150, 0},
		"reset":             {ipvs.Stats{Connections: 1000, BytesIn: 5000}, ipvs.Stats{Connections: 2, BytesIn: 30}, 2, 30},
		"more than 32 bits": {ipvs.Stats{BytesIn: 1}, ipvs.Stats{BytesIn: 1 + 6<<32}, 0, 6 << 32},
	} {
		now := time.Unix(1e9, 0)
		before := rate{}.next(c.was, now)
		after := before.next(c.is, now.Add(2*time.Second))
		if got := after.traffic.Connections - before.traffic.Connections; got != c.connections {
			t.Errorf("%s: %d more connections, want %d", name, got, c.connections)
		}
		if got := after.traffic.BytesIn - before.traffic.BytesIn; got != c.bytes || after.traffic.BytesInPS != float64(c.bytes)/2 {
			t.Errorf("%s: %d more bytes, %v a second, want %d", name, got, after.traffic.BytesInPS, c.bytes)
		}
	}
}
