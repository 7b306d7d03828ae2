package simulation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config/key"
	"haven/internal/clock"
)

// A witness has neither the node key nor the whole file. I19 checks what it receives, and forge simulates an
// attacker who controls it.

func nodeKey(number byte) key.Key { return key.FromSecret([key.Size]byte{number}) }

// setCredentials gives a starting daemon the keys and the part of the configuration that its role allows.
func (n *node) setCredentials(opts *protocol.Options) {
	opts.Sealer = n.w.keys
	if n.witness {
		public := n.file.Public()
		opts.Config = *public
		opts.Digest = public.Digest()
		opts.Source = ""
		opts.Sealer = key.NewRing(n.w.keys.Keys().Witness())
	}
}

// rotate replaces the node key on all nodes at once. They no longer accept the old one.
func (c *command) rotate() error {
	c.w.rotations++
	c.w.keys.Set(key.Keys{nodeKey(c.w.rotations)})
	return nil
}

// canary is the output of every agent, check, hook and fence device that fails here.
const canary api.Output = "CANARY"

// outputWith returns what a simulated program prints when it ends with the reason.
func outputWith(reason string) api.Output {
	if reason == "" {
		return ""
	}
	return canary
}

// secretMarkers matches the JSON of everything that may hold a password or a command, and the output of programs.
var secretMarkers = []string{`"args"`, `"params"`, `"source"`, `"targets"`, `"verb"`, `::`, string(canary)}

// checkWitnessTraffic checks I19 for a message.
func (r *rules) checkWitnessTraffic(from *node, e *protocol.Send) {
	m := &e.Message
	if from.witness {
		from.daemon.sent = *m
		if m.Answer != nil {
			from.daemon.answer = *m.Answer
		}
		if m.Heartbeat != nil || m.Echo != nil || m.Forward != nil || m.View != nil {
			r.w.violate("I19", "the witness %s acts as a coordinator, or gives an order", from.name)
		}
	}
	if to := r.w.byName[e.To]; to == nil || !to.witness {
		return
	}
	if m.Heartbeat != nil || m.Echo != nil || m.Hello != nil {
		return
	}
	plain := slices.Concat(m.Raft, m.PublicState)
	if m.Form != nil {
		plain = m.Form.Initial
	} else if plain == nil {
		plain, _ = json.Marshal(m) // the codec is checked elsewhere
	}
	for _, word := range secretMarkers {
		if len(word) > 4 || m.View != nil { // a short one occurs in sealed text by chance
			if bytes.Contains(plain, []byte(word)) {
				r.w.violate("I19", "%s tells the witness %s something private: %s", from.name, e.To, word)
			}
		}
	}
}

// forge sends what a compromised witness would send to stop a group or to evict the node.
func (c *command) forge() error {
	thief, err := c.node()
	if err != nil {
		return err
	}
	victim, err := c.node()
	if err != nil {
		return err
	}
	if !thief.witness || thief.daemon == nil {
		return fmt.Errorf("%s is not a running witness", thief.name)
	}
	sent := thief.daemon.sent
	m := protocol.Message{
		From:    sent.From,
		Boot:    sent.Boot,
		RunID:   sent.RunID,
		Count:   sent.Count + 1,
		Lineage: sent.Lineage,
		Parent:  sent.Parent,
	}
	if err := thief.forge(&m, victim, c.next(), c.next()); err != nil {
		return err
	}
	c.w.send(thief, victim.name, &m)
	return nil
}

func (n *node) forge(m *protocol.Message, victim *node, kind, group string) error {
	marshal := func(m proto.Message) []byte { b, _ := proto.Marshal(m); return b }
	term, last := lastEntry(&victim.disk.stored)
	request := &api.Request{ID: "forged", Verb: api.RequestStop, Group: group, By: "thief"}
	payload := map[string]any{"k": "order", "p": map[string]any{"o": request}}
	record, _ := json.Marshal(map[string]any{"v": 2, "rs": []any{payload}})
	entry := &raftpb.Entry{Term: new(term + 1), Index: new(last + 1), Data: record}
	switch kind {
	case "order":
		m.Forward = request
	case "entry":
		m.Raft = marshal(&raftpb.Message{
			Type:    raftpb.MsgApp.Enum(),
			From:    new(n.disk.stored.Identity.RaftID),
			To:      new(victim.disk.stored.Identity.RaftID),
			Term:    entry.Term,
			LogTerm: &term,
			Index:   &last,
			Commit:  entry.Index,
			Entries: []*raftpb.Entry{entry},
		})
	case "term":
		m.Raft = marshal(&raftpb.Message{
			Type: raftpb.MsgHeartbeatResp.Enum(),
			From: new(n.disk.stored.Identity.RaftID),
			To:   new(victim.disk.stored.Identity.RaftID),
			Term: new(term + 100),
		})
	case "handover":
		unsealed := marshal(&raftpb.Message{Entries: []*raftpb.Entry{entry}, Commit: entry.Index})
		m.Handover = &protocol.Handover{After: api.Position{Term: term, Index: last}, Entries: [][]byte{unsealed}}
	case "removal":
		m.Removal = &protocol.Removal{Origin: m.Lineage, Index: last}
	case "lineage":
		m.Hello = &protocol.Hello{Lead: true, Alone: true, Descendant: true, Superseded: m.Lineage}
		m.Lineage = "forged"
	case "failure":
		a := n.daemon.answer
		failure := api.FailureReport{Number: 1, Resource: "x", Action: api.Stop, Block: true, Reason: "\x1b[2J"}
		a.Report = protocol.Report{Version: a.Version + 1, Groups: []protocol.GroupReport{{Group: group, State: api.GroupBlocked,
			Failures: []api.FailureReport{failure}}}}
		a.Disk.Fault = "\x1b[2J$(reboot)"
		m.Answer = &a
	case "future":
		a := n.daemon.answer
		a.Heartbeat = a.Heartbeat.Add(time.Hour)
		m.Answer = &a
		m.Applied = api.Position{Term: term + 1000, Index: last}
	case "extension": // of the victim's lease, from a time that is recent on one clock and long ago on the other
		sent := clock.Instant{Boot: victim.clocks().Boot, Raw: 1}
		m.Hello = &protocol.Hello{Extends: protocol.HelloStamp{Boot: victim.bootID(), RunID: victim.daemon.start, Sent: sent}}
	default:
		return fmt.Errorf("%q is not a kind of forged message: see the command forge in command.go", kind)
	}
	return nil
}
