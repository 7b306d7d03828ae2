package postgresql

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"

	"haven/agents/database"
	"haven/agents/database/internal/databasetest"
)

func TestHBALines(t *testing.T) {
	const (
		local   = "local all postgres peer\n"
		others  = "# the applications\nhost all all all scram-sha-256\n"
		former  = "host replication,postgres haven 10.0.0.9/32 scram-sha-256\n"
		current = "hostssl replication,postgres haven fd00::2/128 scram-sha-256\n"
	)
	lines := admissionLines([]netip.Addr{netip.MustParseAddr("fd00::2")}, true)
	if got := withFirstLines(local+others+former+current, append(lines, rejectLine)); got != local+current+rejectLine+others {
		t.Errorf("got:\n%s", got)
	}
}

func TestAccess(t *testing.T) {
	n1, n2 := pair(t, true, func(*node) {})
	databasetest.ExpectAccessFollowsAddresses(n1, n2)

	t.Log("a server that asks for the password does not get it, with or without TLS")
	n1.WriteFile("etc/postgresql/15/main/pg_hba.conf", "local all all peer\nhost all,replication all all password\n")
	for _, c := range []struct{ ssl, refusal string }{{"on", "channel binding required"}, {"off", "server does not support SSL"}} {
		runLocally(n1, "alter system set ssl = "+c.ssl, "select pg_reload_conf()")
		n2.Until("the replica's refusal", func(ctx context.Context) error {
			runLocally(n1, "select pg_terminate_backend(pid) from pg_stat_replication")
			if log, _ := os.ReadFile(n2.Service.Log); !strings.Contains(string(log), c.refusal) {
				return errors.New("its log has none")
			}
			return nil
		})
		if _, err := n2.PlanCopy(t.Context(), n1.Peer); err == nil {
			t.Errorf("with ssl = %s, Haven has logged in", c.ssl)
		}
	}
	if _, err := n1.Certificates(t.Context()); !errors.Is(err, database.ErrNoProof) {
		t.Errorf("without TLS: %v", err)
	}

	t.Log("a server from before the upgrade needs no TLS")
	n1.Trust.Update(n1.Peer.Node, func(i *database.Introduction) { i.Unsecured = true })
	n1.SetWaitFor()
	must(t, n2.Join(n1))
}
