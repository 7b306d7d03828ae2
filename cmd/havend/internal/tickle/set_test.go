package tickle

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"haven/internal/tcp"
)

func drawSet(t *rapid.T) set {
	addresses := []string{"10.0.0.1", "10.0.1.1", "2001:db8::1", "::"}
	end := rapid.Custom(func(t *rapid.T) netip.AddrPort {
		address := netip.MustParseAddr(rapid.SampledFrom(addresses).Draw(t, "address"))
		return netip.AddrPortFrom(address, rapid.Uint16Range(0, 2).Draw(t, "port"))
	})
	var keys []key
	for range rapid.IntRange(0, 50).Draw(t, "size") {
		c := tcp.Connection{Local: end.Draw(t, "local"), Remote: end.Draw(t, "remote")}
		if keyOf(c).connection() != c {
			t.Fatalf("the key of %v is that of %v", c, keyOf(c).connection())
		}
		keys = append(keys, keyOf(c))
	}
	return newSet(keys)
}

func TestSetOperations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := drawSet(t), drawSet(t)
		if !slices.Equal(a.with(b), newSet(slices.Concat(a, b))) {
			t.Error("the union is wrong")
		}
		if !slices.Equal(a.without(b), slices.DeleteFunc(slices.Clone(a), func(k key) bool { return slices.Contains(b, k) })) {
			t.Error("the difference is wrong")
		}
		if !slices.Equal(a.where(netip.Addr.Is6), slices.DeleteFunc(slices.Clone(a), func(k key) bool { return k.connection().Local.Addr().Is4() })) {
			t.Error("the selection is wrong")
		}
	})
}

func TestEncoding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawSet(t)
		limit := rapid.IntRange(0, 2000).Draw(t, "limit")
		encoded, b := s.encode(limit)
		decoded, err := decodeSet(b)
		if err != nil || len(b) > limit || !slices.Equal(decoded, encoded) || !slices.Equal(encoded, s[:len(encoded)]) {
			t.Errorf("%d of %d connections in %d bytes: decoded %d, %v", len(encoded), len(s), len(b), len(decoded), err)
		}
		_, _ = decodeSet(rapid.SliceOf(rapid.Byte()).Draw(t, "garbage")) // must not panic
	})
}
