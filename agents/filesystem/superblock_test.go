package filesystem

import "testing"

func cleanSuperblock() []byte {
	superblock := make([]byte, superblockSize)
	copy(superblock[0x36:], "\xff\xff\x53\xef\x01")
	return superblock
}

func TestExtState(t *testing.T) {
	for name, c := range map[string]struct {
		offset int
		value  byte
		want   extState
	}{
		"clean":             {0, 0, extClean},
		"mount count":       {0x37, 0, extUnsure},
		"another type":      {0x38, 0, extUnsure},
		"not unmounted":     {0x3A, 0, extUnsure},
		"errors":            {0x3A, 3, extErrors},
		"check interval":    {0x44, 1, extUnsure},
		"journal to replay": {0x60, 4, extUnsure},
	} {
		superblock := cleanSuperblock()
		superblock[c.offset] = c.value
		if got := parseExtState(superblock); got != c.want {
			t.Errorf("%s: state %d, want %d", name, got, c.want)
		}
	}
}

func FuzzExtState(f *testing.F) {
	f.Add(cleanSuperblock())
	f.Add([]byte{})
	f.Fuzz(func(_ *testing.T, superblock []byte) { parseExtState(superblock) })
}
