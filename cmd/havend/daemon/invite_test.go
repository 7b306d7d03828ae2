package daemon

import (
	"context"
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
	"haven/membership/peers"
	"haven/membership/rpc"
)

// A joining node gives up while the configuration that adds it is pending. The node is
// removed again, unless that configuration is already in force.
func TestGuestGivesUpEarly(t *testing.T) {
	text := haventoml.InitialFile("office", "n1", []string{"127.0.0.1"}, "")
	file := filepath.Join(t.TempDir(), "haven.toml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := haventoml.Parse(file, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	d := testDaemon("n1", &startup.Settings{ConfigFile: file, Node: "n1", RunDir: t.TempDir()})
	d.published.SetStatus(&api.Status{Quorum: true, Digest: loaded.Digest})
	d.published.SetActive(loaded.Cluster, loaded.Digest)
	d.file.SetActive(protocol.Configured{Digest: loaded.Digest})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, late := range []bool{false, true} { // late: n2 is already a member
		added := make(chan error, 1)
		go func() {
			added <- d.admission.add(ctx, config.Node{Name: "n2", Addresses: []string{"127.0.0.2"}, Votes: 1}, "alice", func(with string) error {
				if in, err := haventoml.Parse(file, []byte(with)); late && err == nil {
					d.published.SetActive(in.Cluster, in.Digest)
				}
				return nil
			})
		}()
		want := []int{2, 1}
		if late {
			want = want[:1]
		}
		if nodes, err := requested(d, added); (err == nil) != late || !slices.Equal(nodes, want) {
			t.Errorf("already a member: %t; %v; configurations with %v nodes were ordered", late, err, nodes)
		}
	}
}

// If a request to leave gets no answer, it succeeds only if the node has been told of its removal.
func TestLeaveWithoutAnswer(t *testing.T) {
	for _, left := range []bool{true, false} {
		d := testDaemon("n2", new(startup.Settings))
		d.published.SetStatus(&api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: "online"}}})
		ctx, giveUp := context.WithCancel(t.Context())
		d.peers.Endpoint = rpc.New(rpc.Options{Node: "n2", Send: func(string, []byte) {
			if left {
				d.admission.wakeLeave()
			}
			giveUp()
		}})
		if _, err := d.admission.Leave(ctx, "alice"); (err == nil) != left {
			t.Errorf("told of its removal: %t; %v", left, err)
		}
	}
}

// A node whose request to leave was granted still has its vote. It must go on until it has been removed.
func TestLeaveWaitsForTheRemoval(t *testing.T) {
	d := testDaemon("n2", new(startup.Settings))
	d.published.SetStatus(&api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: "online"}}})
	other := rpc.New(rpc.Options{
		Node:     "n1",
		Send:     func(_ string, packet []byte) { d.peers.Endpoint.Receive("n1", true, packet) },
		Handlers: map[string]rpc.Handler{peers.MethodLeave: func(context.Context, rpc.Request) rpc.Reply { return rpc.Reply{} }},
	})
	d.peers.Endpoint = rpc.New(rpc.Options{Node: "n2", Send: func(_ string, packet []byte) { other.Receive("n2", true, packet) }})
	ctx, giveUp := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer giveUp()
	if r, err := d.admission.Leave(ctx, "alice"); err == nil {
		t.Errorf("it was never told of its removal, and has left: %+v", r)
	}
}

// requested accepts every request until a result arrives on end. It returns the number of
// nodes in each request's configuration.
func requested(d *daemon, end <-chan error) (nodes []int, err error) {
	for {
		select {
		case <-d.inbox.ready:
			for _, ev := range d.inbox.take(nil, 1) {
				req := ev.(protocol.Requested).Request
				if req.Base != d.published.Active().Digest { // as the core does
					d.requests.reply(req.ID, api.RequestResult{Code: api.CodeAgain})
					continue
				}
				nodes = append(nodes, len(req.Config.Nodes))
				d.requests.reply(req.ID, api.RequestResult{})
			}
		case err := <-end:
			return nodes, err
		}
	}
}
