package resources

import (
	"testing"

	"haven/cluster/protocol"
	"haven/config"
	"haven/test/repository/pinned"
)

// The next daemon reads these files.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"operation": record{}, "doubt": dirtyMark{}, "role": roleFile{}, "standby": standbyResource{},
		"holding": holdingFile{}, "service": serviceRecord{}})
	r := config.Resource{Name: "a/b", Agent: "exec", Args: []string{"x"}, Params: map[string]string{"command": "true"}}
	pinned.Lines(t, "files.txt", []string{new(Manager).dirtyMarkFile(protocol.Operation{Group: "web", Resource: r}).Path()})
}
