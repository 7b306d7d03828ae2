package startup

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents/standard"
	"haven/config"
	"haven/config/heartbeat"
	"haven/control"
	"haven/internal/network"
	"haven/internal/nodefile"
	"haven/membership/store"
)

// MismatchedHostName returns this machine's name if the name does not match the node. It returns "" if the name
// matches, or if --node was given.
func (s *Settings) MismatchedHostName(node string) string {
	host, err := os.Hostname()
	if s.HeartbeatDir != "" {
		host, err = heartbeat.LocalName(s.HeartbeatDir, "")
	}
	if s.Node != "" || err != nil || standard.HostMatchesNode(host, node) {
		return ""
	}
	return host
}

// HasAddress reports whether an IP address is configured on this machine. After an error the answer is unknown.
func HasAddress(text string) (bool, error) {
	a, err := netip.ParseAddr(text)
	if err != nil {
		return false, err
	}
	return network.IsLocal(a)
}

// hasAddressOf reports whether this machine is known to have one of a node's addresses.
func hasAddressOf(node string, nodes []config.Node) bool {
	n, _ := (&config.Cluster{Nodes: nodes}).Node(node)
	return slices.ContainsFunc(n.Addresses, func(text string) bool {
		has, _ := HasAddress(text)
		return has
	})
}

// RemovedFile returns the file that marks this node as removed from its cluster.
func (s *Settings) RemovedFile() nodefile.File {
	return nodefile.Durable(filepath.Join(s.StateDir, control.RemovedFile))
}

// CheckRemoved returns the error with which the daemon of a removed node has ended, if the node's store still exists.
func (s *Settings) CheckRemoved() error {
	if exists, _ := s.RemovedFile().Exists(); !exists {
		return nil // a member whose disk has failed must start too
	}
	if !store.Exists(s.StateDir) {
		return s.RemovedFile().Remove()
	}
	text, err := s.RemovedFile().Read()
	if err != nil {
		return PermanentError{Err: fmt.Errorf("this node has been removed from its cluster (%w). To join a cluster again: haven leave, then haven join", err)}
	}
	return PermanentError{Err: errors.New(strings.TrimSpace(string(text)))}
}

// verifyIdentity verifies that the store belongs to this machine. A host name can get lost, and addresses can
// come up late. So the store is taken for a copy of another node's only if nothing matches.
func (s *Settings) verifyIdentity(state State, previous *predecessor) (State, error) {
	if s.Node != "" && !standard.HostMatchesNode(s.Node, state.Node) {
		return state, PermanentError{Err: s.wrongNodeError(state.Node, "--node is "+s.Node)}
	}
	if host := s.MismatchedHostName(state.Node); host != "" && previous == nil && !hasAddressOf(state.Node, state.Members) {
		return state, TemporaryError{"is waiting, because its stored state may belong to another host",
			s.wrongNodeError(state.Node, "this host is named "+host+", and has none of that node's addresses")}
	}
	return state, nil
}

func (s *Settings) wrongNodeError(node, mismatch string) error {
	return fmt.Errorf("the state in %s belongs to node %s, but %s: if this is %[2]s, restore its name; otherwise empty that directory",
		s.StateDir, node, mismatch)
}

// MissingAddresses lists the addresses that are known not to be configured on this machine.
func MissingAddresses(addresses []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(addresses), mayHaveAddress), ", ")
}

func mayHaveAddress(text string) bool {
	has, err := HasAddress(text)
	return has || err != nil
}
