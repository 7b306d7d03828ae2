package tickle

import (
	"math"
	"slices"
	"testing"
)

// A list of connections comes from another node.
func FuzzDecodeSet(f *testing.F) {
	_, seed := set{{1}, {1, 2}, {3}}.encode(math.MaxInt)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := decodeSet(b)
		if err != nil {
			return
		}
		_, encoded := s.encode(math.MaxInt)
		if again, err := decodeSet(encoded); err != nil || !slices.Equal(again, s) {
			t.Errorf("%v has become %v, %v", s, again, err)
		}
	})
}
