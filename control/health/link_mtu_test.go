package health

import (
	"strings"
	"testing"
)

func TestNoMTUBelow1280IsAdvised(t *testing.T) {
	for pathMTU, advised := range map[int]bool{745: false, 1279: false, 1280: true, 1420: true} {
		_, fix := Link{Peer: "n2", Up: true, PathMTU: pathMTU, MTU: 1500}.Explain()
		if strings.Contains(fix, "ip link set") != advised || !strings.Contains(fix, "set MTU 1500 on the whole path") {
			t.Errorf("path MTU %d: %s", pathMTU, fix)
		}
	}
}
