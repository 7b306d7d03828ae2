package membership

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"testing"

	"haven/internal/backupstream"
)

// fakeGuests records the connections and datagrams of guests.
type fakeGuests struct {
	streams chan string
	probes  chan int
}

func (v *fakeGuests) HandleConn(conn net.Conn) {
	defer conn.Close()
	b := make([]byte, 5)
	_, _ = io.ReadFull(conn, b)
	v.streams <- string(b)
}

func (v *fakeGuests) HandleDatagram(link int, datagram []byte) bool {
	if !bytes.Equal(datagram, []byte("probe")) {
		return false
	}
	v.probes <- link
	return true
}

// TLS connections are admitted only while a guest is expected. Traffic between the nodes
// is not affected.
func TestGuests(t *testing.T) {
	l := newLab(t, 2, 1)
	all := l.startAll()
	n1, n2 := all[0], all[1]
	n1.waitLink(t, "n2", 0, true)
	n2.waitLink(t, "n1", 0, true)
	at := fmt.Sprintf("127.0.1.1:%d", l.port)
	says := func(text string) net.Conn {
		t.Helper()
		conn, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		if _, err := conn.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		return conn
	}
	turnedAway := func(conn net.Conn) {
		t.Helper()
		if n, _ := conn.Read(make([]byte, 1)); n != 0 {
			t.Error("an unauthenticated peer got an answer")
		}
	}
	v := &fakeGuests{make(chan string, 1), make(chan int, 1)}
	for _, expected := range []bool{false, true, false} {
		n1.Admit(nil)
		if expected {
			n1.Admit(v)
		}
		conn := says("\x16abcd")
		if expected {
			if got := <-v.streams; got != "\x16abcd" {
				t.Errorf("received %q from the guest", got)
			}
			probe, err := net.Dial("udp", at)
			if err != nil {
				t.Fatal(err)
			}
			defer probe.Close()
			fmt.Fprint(probe, "probe")
			if link := <-v.probes; link != 0 {
				t.Errorf("the guest's datagram arrived on link %d", link)
			}
		}
		turnedAway(conn)
		turnedAway(says("GET /"))
		large := noise(50_000)
		n2.Send("n1", []byte(large))
		n1.expect(t, large)
	}
	if len(v.streams) > 0 {
		t.Error("an unexpected guest was admitted")
	}
}

// Unauthenticated peers get a few connections, and a few kilobytes are read of each.
func TestGuestConnectionsAreBounded(t *testing.T) {
	l := newLab(t, 1, 1)
	n1 := l.start("n1", nil)
	v := greedyGuests{read: make(chan int64, 2*maxGuests), over: n1.over}
	n1.Admit(v)
	for i := range 2 * maxGuests {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.1.1:%d", l.port))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.Write(bytes.Repeat([]byte{clientHello}, 2*guestReadLimit))
		if i >= maxGuests {
			conn.Read(make([]byte, 1)) // until n1 closes it
		} else if n := <-v.read; n != guestReadLimit {
			t.Errorf("%d bytes were read", n)
		}
	}
	if len(v.read) > 0 {
		t.Errorf("%d connections beyond the limit were served", len(v.read))
	}
}

// greedyGuests reads all that it can, and keeps its connections.
type greedyGuests struct {
	read chan int64
	over chan struct{}
}

func (v greedyGuests) HandleDatagram(int, []byte) bool { return false }

func (v greedyGuests) HandleConn(conn net.Conn) {
	n, _ := io.Copy(io.Discard, conn)
	v.read <- n
	<-v.over
}

func TestABackupsConnectionIsLimitedLikeAGuests(t *testing.T) {
	l := newLab(t, 2, 1)
	read := make(chan int64)
	l.start("n1", func(o *Options) {
		o.OnBackup = func(conn net.Conn) {
			n, _ := io.Copy(io.Discard, conn)
			read <- n
		}
	})
	for sent, want := range map[int]int64{3: 3, 2 * guestReadLimit: guestReadLimit} { // the first ends at the deadline
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.1.1:%d", l.port))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write(append([]byte{backupstream.Marker}, make([]byte, sent)...)); err != nil {
			t.Fatal(err)
		}
		if got := <-read; got != want {
			t.Errorf("read %d of %d bytes, want %d", got, sent, want)
		}
	}
}
