package backupstream

import (
	"fmt"
	"testing"

	"haven/test/repository/pinned"
)

// A replica may fetch its copy from a daemon of another version.
func TestPinned(t *testing.T) {
	config, err := newConfig("mariadb", "password")
	if err != nil {
		t.Fatal(err)
	}
	pinned.Lines(t, "stream.txt", []string{
		fmt.Sprintf("marker %c, check %c, backup %c", Marker, Check, Backup),
		fmt.Sprintf("data %c, end %c, header %d, limit %d", frameData, frameEnd, headerSize, maxFrameSize),
		fmt.Sprintf("protocols %q, key %x", config.NextProtos, config.Certificates[0].PrivateKey),
	})
}
