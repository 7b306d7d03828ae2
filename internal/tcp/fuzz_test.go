package tcp

import (
	"strings"
	"testing"
)

func FuzzMessages(f *testing.F) {
	f.Add(make([]byte, 72))
	f.Fuzz(func(t *testing.T, message []byte) {
		parseSocket(message)
		if c, _, ok := parseTracked(message, Connected); ok && !(c.Local.IsValid() && c.Remote.IsValid()) {
			t.Errorf("%+v", c)
		}
	})
}

func FuzzIPVSTables(f *testing.F) {
	f.Add("TCP  0A000064:0050 rr\n  -> 0A000015:0050      Masq    1      2          3\n",
		"TCP 0A000001 C350 0A000064 0050 0A000015 0050 ESTABLISHED 899\n")
	f.Fuzz(func(t *testing.T, services, connections string) {
		servers, _ := parseNATServers(services)
		_ = parseIPVSConnections(strings.NewReader(connections), servers, func(c Connection) bool { // a line may be too long
			if !c.Local.IsValid() || !c.Remote.IsValid() {
				t.Errorf("%+v", c)
			}
			return true
		})
	})
}
