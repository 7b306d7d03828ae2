package membership

import (
	"testing"
	"time"
)

func benchmarkRoundTrip(b *testing.B, links, size int) {
	l := newLab(b, 2, links)
	start := func(name string) *Membership {
		o, _ := l.options(name, func(o *Options) {
			o.OnLink, o.OnGossip, o.Logger, o.dropPacket = nil, nil, nil, nil
			o.Keepalive, o.probeInterval = 500*time.Millisecond, time.Second
		})
		m, err := Start(o)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(m.Close)
		return m
	}
	payload := make([]byte, size)
	n1, n2 := start("n1"), start("n2")
	go func() {
		for {
			select {
			case p := <-n2.Messages():
				n2.Send("n1", p.Payload)
			case <-b.Context().Done():
				return
			}
		}
	}()
	b.ReportAllocs()
	for b.Loop() {
		n1.Send("n2", payload)
		select {
		case <-n1.Messages():
		case <-time.After(time.Second):
			b.Fatal("message lost")
		}
	}
}

// A round trip is two messages, each sent and received.
func BenchmarkRoundTrip(b *testing.B)         { benchmarkRoundTrip(b, 1, 300) }
func BenchmarkRoundTripTwoLinks(b *testing.B) { benchmarkRoundTrip(b, 2, 300) }
func BenchmarkRoundTrip8K(b *testing.B)       { benchmarkRoundTrip(b, 1, 8192) }

func BenchmarkSend(b *testing.B) {
	l := newLab(b, 2, 2)
	n1 := l.start("n1", func(o *Options) { o.dropPacket, o.Logger = nil, nil })
	payload := make([]byte, 300)
	b.ReportAllocs()
	for b.Loop() {
		n1.Send("n2", payload)
	}
}

func BenchmarkFrame(b *testing.B) {
	tr, s := fuzzPair(b)
	body, buffer := make([]byte, 300), make([]byte, 0, 2048)
	b.ReportAllocs()
	for b.Loop() {
		sealed := s.seal(append(s.begin(buffer, kindPacket), body...), "n1")
		f, err := parseFrame(sealed)
		if err != nil {
			b.Fatal(err)
		}
		from, err := tr.senders.authenticate(&f)
		if err != nil {
			b.Fatal(err)
		}
		tr.senders.recordFrame(from, &f, 0, 1)
	}
}
