package key

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSeal(t *testing.T) {
	old, fresh := New(), New()
	plain, context := []byte("password = secret"), []byte("configuration")
	ring := NewRing(Keys{old})
	sealed, err := ring.Seal(plain, context)
	if again, _ := ring.Seal(plain, context); err != nil || !bytes.Equal(sealed, again) || bytes.Contains(sealed, []byte("secret")) {
		t.Fatalf("%q and %q, %v", sealed, again, err)
	}
	ring.Set(Keys{fresh, old})
	if got, err := ring.Open(sealed, context); err != nil || !bytes.Equal(got, plain) {
		t.Errorf("with the second key: %q, %v", got, err)
	}
	anew, _ := ring.Seal(plain, context)
	if _, err := NewRing(Keys{fresh}).Open(anew, context); err != nil {
		t.Error("it does not seal with the first key")
	}
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 1
		for _, text := range [][]byte{changed, sealed[:i]} {
			if _, err := ring.Open(text, context); !errors.Is(err, ErrNotAuthentic) {
				t.Errorf("changed at byte %d: %v", i, err)
			}
		}
	}
	if _, err := ring.Open(sealed, []byte("order")); !errors.Is(err, ErrNotAuthentic) {
		t.Errorf("in another context: %v", err)
	}
	ring.Set(Keys{fresh})
	if _, err := ring.Open(sealed, context); !errors.Is(err, ErrNotAuthentic) {
		t.Errorf("after the key was dropped: %v", err)
	}
}

func TestWitnessKeyNeitherSealsNorOpens(t *testing.T) {
	keys := Keys{New()}
	sealed, _ := NewRing(keys).Seal([]byte("secret"), nil)
	ring := NewRing(keys.Witness())
	_, sealErr := ring.Seal(nil, nil)
	if _, err := ring.Open(sealed, nil); !errors.Is(err, ErrWitness) || !errors.Is(sealErr, ErrWitness) {
		t.Errorf("%v, %v", sealErr, err)
	}
	// A thief removes the mark from the file.
	unmarked, err := Parse(bytes.TrimPrefix(keys.Witness().Text(), []byte(witnessPrefix)))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := NewRing(unmarked).Open(sealed, nil); !errors.Is(err, ErrNotAuthentic) {
		t.Error(err)
	}
}

func TestWitnessFile(t *testing.T) {
	keys, path := Keys{New(), New()}, filepath.Join(t.TempDir(), "key")
	if err := errors.Join(keys.Write(path), keys.Witness().Replace(path)); err != nil {
		t.Fatal(err)
	}
	got, err := Read(path)
	if err != nil || !got.IsWitness() || !slices.Equal(got, keys.Witness()) || !slices.Equal(got, got.Witness()) || !slices.Equal(got.IDs(), keys.IDs()) {
		t.Errorf("%v, %v; want %v", got, err, keys)
	}
	if _, err := Parse(append(keys.Text(), got.Text()...)); err == nil || !strings.Contains(err.Error(), "both node keys and witness keys") {
		t.Errorf("a mixed file: %v", err)
	}
	if printed := fmt.Sprintf("%v", keys[0]); printed != string(keys[0].ID()) {
		t.Errorf("a key is printed as %s", printed)
	}
}
