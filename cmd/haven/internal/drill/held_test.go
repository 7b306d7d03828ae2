package drill

import (
	"net"
	"testing"
	"time"
)

func TestHeldConnections(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	h := hold(t.Context(), listener.Addr().String())
	for i := range heldConnections {
		conn, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = conn.Write([]byte("a greeting does not end the connection"))
		if i < 2 {
			conn.Close()
		}
	}
	for deadline := time.Now().Add(10 * time.Second); h.ended.Load() < 2 && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
	if got, want := h.release().String(), "2 of 5 open connections were lost"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
