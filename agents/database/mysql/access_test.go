package mysql

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"haven/agents/database"
	"haven/agents/database/internal/certificate"
	"haven/agents/database/internal/databasetest"
)

// fixedTrust does not learn of a new certificate, as if another machine had taken a node's address.
type fixedTrust struct{ database.Trust }

func (fixedTrust) Renew(context.Context, string) {}

func TestAccess(t *testing.T) {
	both(t, func(t *testing.T, f databasetest.Fixture) {
		n1, n2 := f.Pair(t)
		databasetest.ExpectAccessFollowsAddresses(n1, n2)

		t.Log("a replica drops the accounts of a former address too")
		const formerAccounts = "select count(*) from mysql.user where host = '192.0.2.1'"
		sqlOn(n1, "create user haven@'192.0.2.1'")
		says(n2, formerAccounts, "1")
		n2.Do("Housekeep", func(ctx context.Context) error { return n2.Server.(*server).Housekeep(ctx, n1.Peer) })
		says(n2, formerAccounts, "0")

		t.Log("a server with another certificate, or with none, gets no login")
		other, err := certificate.New("n1", n1.Peer.Addresses)
		check(t, err)
		n1.WriteFile("/other.pem", string(other))
		suspicious := &server{Instance: n2.Instance}
		suspicious.Trust = fixedTrust{n2.Trust}
		for _, options := range []string{fmt.Sprintf("ssl_cert = %s\nssl_key = %[1]s", n1.Path("/other.pem")), noTLS(n1)} {
			n1.Do("Stop", n1.Service.Stop)
			restore := n1.AppendToFile("/etc/mysql/conf.d/zz-haven.cnf", options+"\n")
			sqlOn(n2, "stop slave", "start slave")
			n1.EnsureRunning(false)
			restore()
			n2.Until("the replica's refusal", func(ctx context.Context) error {
				return suspicious.withSession(ctx, func(_ *session, st status) error {
					if !strings.Contains(st.slave["last_io_error"], "SSL connection error") {
						return fmt.Errorf("its last error is %q", st.slave["last_io_error"])
					}
					return nil
				})
			})
			if _, err := suspicious.connectRemote(t.Context(), "n1", n1.Address); err == nil || isAccessDenied(err) {
				t.Errorf("with %s: %v", options, err)
			}
		}
		if _, err := n1.Certificates(t.Context()); !errors.Is(err, database.ErrNoProof) {
			t.Errorf("without TLS: %v", err)
		}

		t.Log("a server from before the upgrade needs no TLS")
		n1.Trust.Update("n1", func(i *database.Introduction) { i.Unsecured = true })
		n1.Position(true)
		n1.MakePrimary()
		joins(t, n1, n2)
		says(n1, "select count(*) from mysql.user where user like 'haven%' and host = '%'", "0")
		const withoutTLS = "select count(*) > 0 from mysql.user where user like 'haven%' and host <> 'localhost' and ssl_type = ''"
		says(n1, withoutTLS, "1")

		t.Log("its accounts need TLS as soon as it is secured")
		n1.Trust.Update("n1", func(i *database.Introduction) { i.Unsecured = false })
		n1.SetWaitFor()
		says(n1, withoutTLS, "0")
	})
}

// noTLS returns the option that turns TLS off.
func noTLS(n *node) string {
	if n.Instance.Unit == "mysql" {
		return "tls_version = ''"
	}
	return "skip_ssl"
}

func TestCertificateFollowsTheAddresses(t *testing.T) {
	n := mariaDB(t).Nodes(t, 1)[0]
	n.EnsureRunning(false)
	n.Trust.Renew(t.Context(), "n1")
	moved := &server{Instance: n.Instance}
	moved.Peers = slices.Clone(moved.Peers)
	moved.Peers[0].Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	n.Do("Housekeep", func(ctx context.Context) error { return moved.Housekeep(ctx, n.Peer) })
	if chain, err := n.Certificates(t.Context()); err != nil || !chain.Names(moved.Peers[0].Addresses...) {
		t.Errorf("the running server has no certificate for its new address; error %v", err)
	}
}

func TestCloneVerifiesTheDonor(t *testing.T) {
	nodes := mySQL(t).Nodes(t, 2)
	n1, n2 := nodes[0], nodes[1]
	n1.EnsureRunning(false)
	n1.MakePrimary()
	s := n2.Server.(*server)
	o, err := s.readOptions()
	check(t, err)
	from, err := s.queryPrimary(t.Context(), n1.Peer, 0)
	check(t, err)
	other, err := certificate.New("n1", n1.Peer.Addresses)
	check(t, err)
	from.chain = certificate.Parse(other)
	plan, err := s.PlanCopy(t.Context(), n1.Peer)
	check(t, errors.Join(err, plan.RemoveContents()))

	c := &copier{server: s, options: o, from: from, plan: plan, progress: func(string, uint64, uint64) {}}
	if err := c.clone(t.Context()); err == nil || !strings.Contains(err.Error(), "certificate verify failed") {
		t.Errorf("a clone from a server with another certificate: %v", err)
	}
}
