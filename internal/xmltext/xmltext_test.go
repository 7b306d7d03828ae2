package xmltext

import (
	"testing"

	"haven/test/support/saved"
)

func TestEncodings(t *testing.T) {
	check := func(name string, document []byte) {
		var got string
		if err := NewDecoder(document).Decode(&got); err != nil || got != "ä€" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	declare := func(encoding string) string { return `<?xml version="1.0" encoding="` + encoding + `"?>` }
	saved.Format{}.Each("<a>ä€</a>", check)
	check("declared", []byte(declare("ISO-8859-15")+"<a>\xe4\xa4</a>"))
	for _, encoding := range []string{"UTF-8", "UTF-16", "ISO-8859-1"} {
		for _, seedWithMark := range []uint64{1, 2, 3} {
			check("a mark and "+encoding, saved.Format{}.Form(declare(encoding)+"<a>ä€</a>", seedWithMark))
		}
	}
}
