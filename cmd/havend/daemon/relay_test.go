package daemon

import (
	"log/slog"
	"testing"

	"haven/agents"
	"haven/agents/standard"
	"haven/config"
	"haven/internal/process"
	"haven/membership/peers"
)

// The methods that the daemon relays must be those that the agents answer.
func TestAgentsAnswerTheRelayedMethods(t *testing.T) {
	handlers := standard.PeerHandlers(agents.Host{
		StateDir: t.TempDir(),
		Log:      slog.New(slog.DiscardHandler),
		Programs: func(string) process.Runner { return nil }, // the call may run no program
	})
	call := agents.PeerCall{From: "n2", Arg: "r0", Cluster: &config.Cluster{}}

	if _, text, err := handlers[peers.NameVolume](t.Context(), call); err == nil {
		t.Errorf("a request that is no JSON is answered with %q", text)
	}
}
