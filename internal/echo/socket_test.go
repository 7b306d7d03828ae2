package echo

import "testing"

// FuzzReply parses arbitrary bytes, which any host may send in place of a reply.
func FuzzReply(f *testing.F) {
	reply := []byte{0, 0, 0, 0, 0, 1, 0, 2, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 9}
	f.Add(false, reply)
	f.Add(true, append([]byte{129}, reply[1:]...))
	f.Add(false, reply[:8])
	f.Add(false, []byte{11, 0, 0, 0, 0, 17, 0, 0, 0x45})
	f.Fuzz(func(t *testing.T, v6 bool, b []byte) {
		if r, ok := parse(v6, b); ok && len(b) != len(reply) || ok && string(b[8:]) == string(reply[8:]) && (r.Token != 7 || r.Round != 9) {
			t.Errorf("%+v from %x", r, b)
		}
	})
}
