package ipvs

import (
	"encoding/binary"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	moby "github.com/moby/ipvs"
	"pgregory.net/rapid"

	"haven/config"
)

// cmp needs a comparer because netip.AddrPort has unexported fields.
var addresses = cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b })

func TestNetmask(t *testing.T) {
	for _, c := range []struct {
		six  bool
		bits int
		want [4]byte // in memory, as the kernel reads it
	}{
		{false, 32, [4]byte{255, 255, 255, 255}},
		{false, 0, [4]byte{255, 255, 255, 255}},
		{false, 24, [4]byte{255, 255, 255, 0}},
		{false, 1, [4]byte{128, 0, 0, 0}},
	} {
		m := netmask(c.six, c.bits)
		if got := [4]byte(binary.NativeEndian.AppendUint32(nil, m)); got != c.want {
			t.Errorf("%d bits: got % x, want % x", c.bits, got, c.want)
		}
	}
	for bits, want := range map[int]uint32{0: 128, 64: 64, 128: 128} {
		if got := netmask(true, bits); got != want {
			t.Errorf("IPv6, %d bits: got %d, want %d", bits, got, want)
		}
	}
	for bits := 1; bits <= 32; bits++ {
		if got := prefixLength(false, netmask(false, bits)); got != bits {
			t.Errorf("%d bits come back as %d", bits, got)
		}
	}
}

func TestFlags(t *testing.T) {
	for _, c := range []struct {
		scheduler string
		flags     []string
		bits      uint32
		back      []string
	}{
		{"mh", []string{"port", "fallback"}, 0x18, []string{"fallback", "port"}},
		{"sh", []string{"flag-1", "flag-2", "flag-3"}, 0x38, []string{"fallback", "flag-3", "port"}},
		{"rr", []string{"fallback"}, 0x08, []string{"flag-1"}},
		{"sh", nil, 0, nil},
	} {
		bits := flagBits(c.flags)
		if bits != c.bits {
			t.Errorf("%s %v: got %#x, want %#x", c.scheduler, c.flags, bits, c.bits)
		}
		if back := flagNames(c.scheduler, bits|flagHashed|flagPersistent|flagOnePacket); !cmp.Equal(back, c.back) {
			t.Errorf("%s %v: came back as %v, want %v", c.scheduler, c.flags, back, c.back)
		}
	}
}

// A service survives conversion to moby/ipvs and back, even with the flag that the kernel
// adds.
func TestFormThereAndBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawService(t, "s").Normalize()
		m := toMoby(s)
		m.Flags |= flagHashed
		if s.Mark != 0 { // the kernel omits these fields for a fwmark service
			m.Address, m.Protocol, m.Port = nil, 0, 0
		}
		got, err := fromMoby(m)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range s.Servers {
			back, err := fromDestination(toDestination(r))
			if err != nil {
				t.Fatal(err)
			}
			got.Servers = append(got.Servers, back)
		}
		if len(got.Servers) == 0 {
			got.Servers = s.Servers
		}
		if d := cmp.Diff(s, got, addresses, comparePrefixes); d != "" {
			t.Fatalf("the round trip changed the service:\n%s", d)
		}
	})
}

var comparePrefixes = cmp.Comparer(func(a, b netip.Addr) bool { return a == b })

func TestForeignForms(t *testing.T) {
	s, err := fromMoby(&moby.Service{AddressFamily: 2, Protocol: 47, Address: []byte{10, 0, 0, 1}, SchedName: "rr", Netmask: netmask(false, 32)})
	if err != nil || s.Protocol != "protocol-47" {
		t.Errorf("got %v, %v", s, err)
	}
	for flag, want := range map[uint32]config.Forward{moby.ConnFwdLocalNode: "local", moby.ConnFwdBypass: "forward-4"} {
		r, err := fromDestination(&moby.Destination{Address: []byte{10, 0, 0, 1}, ConnectionFlags: flag | 0x20})
		if err != nil || r.Forward != want {
			t.Errorf("got %v, %v, want %s", r, err, want)
		}
	}
	if _, err := fromMoby(&moby.Service{AddressFamily: 2}); err == nil {
		t.Error("a service without an address was accepted")
	}
	if _, err := fromDestination(&moby.Destination{}); err == nil {
		t.Error("a server without an address was accepted")
	}
}

var (
	virtuals4 = []string{"10.0.0.100:80", "10.0.0.100:443", "10.0.0.101:80"}
	virtuals6 = []string{"[2001:db8::100]:80", "[2001:db8::101]:0"}
)

// drawService draws any service that check accepts.
func drawService(t *rapid.T, label string) Service {
	s := Service{
		Scheduler: rapid.SampledFrom([]string{"rr", "wlc", "sh", "mh", "fo"}).Draw(t, label+" scheduler"),
		OnePacket: rapid.Bool().Draw(t, label+" one-packet"),
	}
	six := rapid.Bool().Draw(t, label+" six")
	list := virtuals4
	if six {
		list = virtuals6
	}
	if rapid.IntRange(0, 3).Draw(t, label+" kind") == 0 {
		s.Virtual = config.Virtual{Mark: rapid.Uint32Range(1, 3).Draw(t, label+" mark"), IPv6: six}
	} else {
		s.Virtual = config.Virtual{Protocol: rapid.SampledFrom([]string{"tcp", "udp", "sctp"}).Draw(t, label+" protocol"),
			Address: netip.MustParseAddrPort(rapid.SampledFrom(list).Draw(t, label+" address"))}
	}
	s.Flags = rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"fallback", "port", "flag-1", "flag-2", "flag-3"}),
		0, 2, rapid.ID[string]).Draw(t, label+" flags")
	if rapid.Bool().Draw(t, label+" persistent") {
		s.Persistence = rapid.Uint32Range(1, 600).Draw(t, label+" persistence")
		s.Bits = rapid.IntRange(0, 32).Draw(t, label+" bits")
	}
	for i := range rapid.IntRange(0, 4).Draw(t, label+" servers") {
		a := netip.AddrFrom4([4]byte{10, 0, 0, byte(21 + i)})
		if six {
			a = netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 15: byte(21 + i)})
		}
		if rapid.Bool().Draw(t, label+" left out") {
			continue
		}
		upper := rapid.Uint32Range(0, 100).Draw(t, label+" upper")
		s.Servers = append(s.Servers, Server{
			Address: netip.AddrPortFrom(a, rapid.SampledFrom([]uint16{0, 80, 8080}).Draw(t, label+" port")),
			Forward: rapid.SampledFrom([]config.Forward{config.ForwardNAT, config.ForwardRoute, config.ForwardTunnel}).Draw(t, label+" forward"),
			Weight:  rapid.SampledFrom([]int{0, 0, 1, 2, 65535}).Draw(t, label+" weight"),
			Upper:   upper, Lower: rapid.Uint32Range(0, upper).Draw(t, label+" lower"),
		})
	}
	return s
}
