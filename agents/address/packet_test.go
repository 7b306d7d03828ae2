package address

import (
	"bytes"
	"net"
	"net/netip"
	"testing"
)

// FuzzNeighbours fuzzes the replies that any host on the link may send to an address query.
func FuzzNeighbours(f *testing.F) {
	mac := net.HardwareAddr{2, 0x77, 0, 0, 1, 11}
	four, six := netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("fd00::100")
	f.Add(arp(arpReply, mac, four, mac, four))
	f.Add(advertisement(six, mac, true))
	f.Add(solicitation(six))
	f.Add([]byte{0, 1, 8, 0, 6, 4})
	f.Fuzz(func(t *testing.T, b []byte) {
		if from, a, ok := parseARPSender(b); ok && (!a.Is4() || !bytes.Equal(from, b[8:14])) {
			t.Errorf("%s has %s in %x", from, a, b)
		}
		if a, ok := parseAdvertisement(b); ok && !a.Is6() {
			t.Errorf("%s in %x", a, b)
		}
	})
}
