package cluster

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"haven/cluster/internal/consensus"
	"haven/cluster/protocol"
	"haven/test/repository/pinned"
)

// What goes over the wire and into the store.
func TestPinnedFormats(t *testing.T) {
	pinned.JSON(t, map[string]any{"message": protocol.Message{}, "voters": consensus.ChangeContext{}, "store": protocol.Store{}})
	// Builds with different formats refuse each other, so a rolling upgrade cannot cross a change of format.
	pinned.Lines(t, "formats.txt", []string{fmt.Sprintf("message %d", protocol.MessageFormat)})
	var kinds []string
	for f := range reflect.TypeFor[protocol.Message]().Fields() {
		if k := f.Type.Kind(); k == reflect.Pointer || k == reflect.Slice {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			kinds = append(kinds, name)
		}
	}
	pinned.Kinds(t, "messages.txt", kinds)
}
