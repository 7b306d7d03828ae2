package standard

import (
	"testing"

	"haven/config"
)

func TestAScriptThatStartsTheNFSServerIsNoticed(t *testing.T) {
	for agent, want := range map[string]bool{"killnfsd": true, "restart-nfsd.sh": true, "nfs-kernel-server": true, "nginx": false} {
		g := config.Group{Resources: []config.Resource{{Agent: agent}}}
		if got := usesForeignNFSServer(&g); got != want {
			t.Errorf("%s: got %t, want %t", agent, got, want)
		}
	}
}
