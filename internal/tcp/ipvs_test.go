package tcp

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

const ipvsServices = `IP Virtual Server version 1.2.1 (size=4096)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port Forward Weight ActiveConn InActConn
TCP  0A000064:0050 rr
  -> 0A00010D:1F90      Masq    1      1          1
TCP  0A000065:0050 rr
  -> 0A00000E:0050      Route   1      7          0
  -> 0A00000F:0050      Tunnel  1      7          0
FWM  00000001 rr persistent 300 FFFFFFFF
  -> [2001:0db8:0001:0000:0000:0000:0000:0013]:0000      Masq    1      1          0
`

const ipvsConnections = `Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Expires PEName PEData
TCP C0000201 9C40 0A000064 0050 0A00010D 1F90 ESTABLISHED     899
TCP C0000201 9C41 0A000064 0050 0A00010D 1F90 TIME_WAIT        80
UDP C0000201 9C42 0A000064 0050 0A00010D 1F90 UDP              80
TCP C0000201 9C43 0A000065 0050 0A00000E 0050 ESTABLISHED     899
TCP C0000201 9C44 0A000065 0050 0A00000F 0050 ESTABLISHED     899
TCP 2001:0db8:0000:0000:0000:0000:0000:0001 9C45 2001:0db8:0000:0000:0000:0000:0000:0100 01BB ` +
	"2001:0db8:0001:0000:0000:0000:0000:0013 01BB ESTABLISHED     899\n"

func TestIPVSListsOnlyEstablishedNATConnections(t *testing.T) {
	servers, counts := parseNATServers(ipvsServices)
	if counts != (ipvsCounts{active: 2, inactive: 1}) {
		t.Errorf("counts: %+v", counts)
	}
	var got []string
	visit := func(c Connection) bool {
		got = append(got, fmt.Sprint(c.Remote, " ", c.Local))
		return true
	}
	must(t, parseIPVSConnections(strings.NewReader(ipvsConnections), servers, visit))
	if want := []string{"192.0.2.1:40000 10.0.0.100:80", "[2001:db8::1]:40005 [2001:db8::100]:443"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	long := strings.NewReader(strings.Repeat(ipvsConnections, MaxIPVSEntries))
	if err := parseIPVSConnections(long, servers, visit); !errors.Is(err, ErrTruncated) {
		t.Errorf("a long table: %v", err)
	}
}

func TestRoutedServices(t *testing.T) {
	const services = `IP Virtual Server version 1.2.1 (size=4096)
Prot LocalAddress:Port Scheduler Flags
  -> RemoteAddress:Port Forward Weight ActiveConn InActConn
TCP  0A000001:0050 wlc
  -> 0A4D020D:0050      Route   1      3          0
TCP  0A000002:0050 wlc
  -> 0A4D020D:0050      Masq    1      3          0
UDP  0A000003:0035 rr
  -> 0A4D020D:0035      Route   1      0          0
TCP  [fd00:0000:0000:0000:0000:0000:0000:0001]:0050 wlc
  -> [fd00:0000:0000:0000:0000:0000:0000:0009]:0050      Tunnel  1      0          0
`
	for address, want := range map[string]bool{"10.0.0.1": true, "10.0.0.2": false, "10.0.0.3": false, "fd00::1": true, "fd00::9": false} {
		if got := hasRoutedService(services, netip.MustParseAddr(address)); got != want {
			t.Errorf("%s: got %t, want %t", address, got, want)
		}
	}
	const marked = "FWM  00000001 rr\n  -> 0A4D020D:0000      Route   1      0          0\n"
	if !hasRoutedService(services+marked, netip.MustParseAddr("10.0.0.2")) {
		t.Error("a service with a firewall mark does not count")
	}
}
