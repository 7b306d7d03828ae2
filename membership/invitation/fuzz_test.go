package invitation

import (
	"bytes"
	"io"
	"testing"
)

// FuzzProof passes arbitrary bytes to a host, as the content of a TLS connection and as a
// datagram. Only the right proof gets an answer or changes the host. Memory cannot grow,
// because the host reads no more than a proof.
func FuzzProof(f *testing.F) {
	s := &session{"TOKEN", []byte("this connection")}
	proof, probe := s.secret(guestProof), s.secret(guestProbe)
	f.Add([]byte{})
	f.Add(proof)
	f.Add(proof[:len(proof)-1])
	f.Add(probe)
	f.Add(s.secret(hostProof))
	f.Add((&session{s.token, []byte("another")}).secret(guestProof))
	f.Add(bytes.Repeat([]byte("long"), 20))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, k := &Host{token: s.token}, &linkProbe{secret: probe}
		h.linkProbe.Store(k)
		in, out := bytes.NewReader(b), new(bytes.Buffer)
		err := h.exchangeProofs(s, struct {
			io.Reader
			io.Writer
		}{in, out})
		right := bytes.HasPrefix(b, proof)
		if (err == nil) != right || (h.joining != nil) != right || (out.Len() > 0) != right || h.token != s.token {
			t.Fatalf("%x: error %v, answer %x, token %q, reserved: %t", b, err, out.Bytes(), h.token, h.joining != nil)
		}
		if n := len(b) - in.Len(); n > len(proof) {
			t.Fatalf("%d bytes were read for a proof", n)
		}
		if want := bytes.Equal(b, probe); h.HandleDatagram(0, b) != want || k.heard[0].Load() != want {
			t.Fatalf("%x counts as a probe: %t", b, !want)
		}
	})
}
