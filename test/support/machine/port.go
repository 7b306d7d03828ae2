package machine

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// FreePort returns a TCP port that is free on all addresses. The port is below the kernel's ephemeral range, so that no
// connection of another test takes it before the caller listens there.
func FreePort(t testing.TB) uint16 {
	t.Helper()
	for range 100 {
		port := 10000 + rand.N[uint16](20000)
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprint(":", port))
		if err == nil && listener.Close() == nil {
			return port
		}
	}
	t.Fatal("no TCP port is free")
	return 0
}
