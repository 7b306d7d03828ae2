package admission

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rpc"
)

// newAdmission returns the Admission of a node whose cluster has quorum, and text as its configuration.
func newAdmission(t *testing.T, node, text string) (*Admission, published.Publisher) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "haven.toml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded := parse(t, text)
	state := published.New(node)
	state.SetStatus(&api.Status{Quorum: true, Digest: loaded.Digest, Nodes: []api.NodeStatus{{Name: "n1", State: api.NodeOnline}}})
	state.SetActive(loaded.Cluster, loaded.Digest)
	return New(Options{
		Node:       node,
		Settings:   &startup.Settings{ConfigFile: file},
		Log:        slog.New(slog.DiscardHandler),
		Published:  state.State,
		Configured: func() protocol.Configured { return protocol.Configured{Digest: loaded.Digest} },
	}), state
}

func parse(t *testing.T, text string) *haventoml.Loaded {
	t.Helper()
	loaded, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

var singleNode = haventoml.InitialFile("office", "n1", []string{"127.0.0.1"}, "")

// A joining node gives up while the configuration that adds it is pending. The node is
// removed again, unless that configuration is already in force.
func TestGuestGivesUpEarly(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for isMember, want := range map[bool][]int{false: {2, 1}, true: {2}} {
		ad, state := newAdmission(t, "n1", singleNode)
		var nodes []int // in each configuration that was accepted
		ad.options.Apply = func(ctx context.Context, _ string, r control.ApplyRequest) (control.Applied, error) {
			if r.Base != state.Active().Digest { // as the core does
				return control.Applied{Code: api.CodeAgain}, nil
			}
			loaded := parse(t, r.Text)
			nodes = append(nodes, len(loaded.Cluster.Nodes))
			return control.Applied{Digest: loaded.Digest}, ctx.Err()
		}
		sendFile := func(text string) error {
			if isMember {
				loaded := parse(t, text)
				state.SetActive(loaded.Cluster, loaded.Digest)
			}
			return nil
		}

		err := ad.add(ctx, config.Node{Name: "n2", Addresses: []string{"127.0.0.2"}, Votes: 1}, "alice", sendFile)
		if (err == nil) != isMember || !slices.Equal(nodes, want) {
			t.Errorf("already a member: %t; %v; configurations with %v nodes were requested", isMember, err, nodes)
		}
	}
}

// If a request to leave gets no answer, it succeeds only if the node has been told of its removal.
func TestLeaveWithoutAnswer(t *testing.T) {
	for _, left := range []bool{true, false} {
		ad, _ := newAdmission(t, "n2", singleNode)
		ctx, giveUp := context.WithCancel(t.Context())
		ad.options.Call = rpc.New(rpc.Options{Node: "n2", Send: func(string, []byte) {
			if left {
				ad.WakeLeave()
			}
			giveUp()
		}}).Call
		if _, err := ad.Leave(ctx, "alice"); (err == nil) != left {
			t.Errorf("told of its removal: %t; %v", left, err)
		}
	}
}

// A node whose request to leave was granted still has its vote. It must go on until it has been removed.
func TestLeaveWaitsForTheRemoval(t *testing.T) {
	ad, _ := newAdmission(t, "n2", singleNode)
	var own *rpc.Endpoint
	other := rpc.New(rpc.Options{
		Node:     "n1",
		Send:     func(_ string, packet []byte) { own.Receive("n1", true, packet) },
		Handlers: map[string]rpc.Handler{peers.NameLeave: func(context.Context, rpc.Request) rpc.Reply { return rpc.Reply{} }},
	})
	own = rpc.New(rpc.Options{Node: "n2", Send: func(_ string, packet []byte) { other.Receive("n2", true, packet) }})
	ad.options.Call = own.Call
	ctx, giveUp := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer giveUp()
	if r, err := ad.Leave(ctx, "alice"); err == nil {
		t.Errorf("it was never told of its removal, and has left: %+v", r)
	}
}

func TestGuestOlderThanTheClusterIsRefused(t *testing.T) {
	for _, c := range []struct {
		guest   string
		cluster api.ClusterVersion
		refused bool
	}{
		{"0.6.0", 7, true},
		{"0.9.1", 10, true},
		{"0.6.0", 6, false},
		{"0.7.0", 6, false},
		{"0.7.0-dev.20270109175117.g3679b1b0", 7, false},
		{"0.10.0", 9, false},
		{"1.0.0", 7, false},
	} {
		if err := refuseOldGuest(c.guest, c.cluster); (err != nil) != c.refused {
			t.Errorf("Haven %s under the cluster version %v: got %v, want refused = %t", c.guest, c.cluster, err, c.refused)
		}
	}
}
