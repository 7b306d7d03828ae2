package database

import (
	"context"
	"net/netip"
	"slices"

	"haven/agents/database/internal/certificate"
	"haven/internal/diag"
	"haven/internal/nodefile"
)

// The servers need no certificate authority, because their daemons already trust each other. Each daemon introduces its
// server to the others, with whichever certificate that server has (introducer.go). The cluster's key protects only the
// introduction, so no certificate changes with that key.

// Introduction is what a daemon tells the other nodes about its server.
type Introduction struct {
	// Unsecured means that the server dates from a version of Haven without TLS, and cannot prove itself yet. The others
	// then log in to it without a proof, until its next start has given it a certificate. Once a server is secured, it
	// stays so: if it loses its certificate, nobody logs in to it.
	Unsecured bool `json:"unsecured,omitempty"`
	// Certificates is the last result of Server.Certificates.
	Certificates certificate.Chain `json:"certificates,omitempty"`
	// Sources are the addresses from which the node reaches the others, unless the configuration lists them. The kernel
	// chooses them, and a replica cannot be told to use others.
	Sources []netip.Addr `json:"sources,omitempty"`
}

// Trust has the introductions of a database's servers. It is safe for concurrent use.
type Trust interface {
	// Known returns the last introduction of a node, which may be the local one.
	Known(node string) Introduction
	// Renew asks for a new introduction, because a node's server has not matched the known one.
	Renew(ctx context.Context, node string)
}

// ErrNoProof means that a server has no certificate with which it could prove itself to the other nodes.
var ErrNoProof = diag.New("the server cannot prove its identity to the other nodes")

// IsSecured reports whether the local server admits Haven's accounts only with TLS.
func (i *Instance) IsSecured() bool { return !i.Trust.Known(i.Node).Unsecured }

// AdmittedAddresses returns the addresses from which these peers log in, sorted.
func (i *Instance) AdmittedAddresses(peers ...Peer) []netip.Addr {
	return admittedAddresses(i.Trust, peers)
}

func admittedAddresses(trust Trust, peers []Peer) (all []netip.Addr) {
	for _, p := range peers {
		all = slices.Concat(all, p.Addresses, trust.Known(p.Node).Sources)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// introductions has an introduction for each node that is known, and always one for the local node.
type introductions map[string]Introduction

// of returns the introduction of a node. A node that has sent none is assumed to be as secured as the node self: its
// daemon may be too old to send one.
func (all introductions) of(node, self string) Introduction {
	if known, ok := all[node]; ok {
		return known
	}
	return Introduction{Unsecured: all[self].Unsecured}
}

func (d *database) introductionsFile() nodefile.File { return d.runtimeFile("introductions") }

// jobTrust is the Trust of a job, which reads what the daemon has learned.
type jobTrust struct{ *database }

func (t jobTrust) Known(node string) Introduction {
	all, _ := t.introductionsFile().ReadJSON[introductions]() // without the file, no server is trusted
	return all.of(node, t.Node)
}

func (jobTrust) Renew(context.Context, string) {} // the other daemon reports a change by itself
