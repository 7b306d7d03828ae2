package mysql

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"

	"haven/agents/database/internal/databasetest"
	"haven/test/support/machine"
)

// forward passes the connections to a new address on to a node, as a virtual IP would, and returns that address.
func forward(t *testing.T, to *node) *net.TCPAddr {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", databasetest.FreeAddress(t).String())
	check(t, err)
	t.Cleanup(func() { _ = l.Close() })
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			server, err := new(net.Dialer).DialContext(t.Context(), "tcp", to.Address.String())
			if err != nil {
				_ = client.Close()
				continue
			}
			go pipe(client, server)
			go pipe(server, client)
		}
	}()
	return l.Addr().(*net.TCPAddr)
}

func TestAReplicaOfTheVirtualIPNeedsNoCopy(t *testing.T) {
	machine.Slow(t)
	nodes := handMade(t, mariaDB(t), 2)
	n1, n2 := nodes[0], nodes[1]
	if source := n2.EnsureRunning(false).Source; source != "n1" {
		t.Fatalf("the replica's source is %q, want n1", source)
	}

	var binlog map[string]string
	n1.Do("read the position", func(ctx context.Context) error {
		return (&server{Instance: n1.Instance}).withSession(ctx, func(c *session, _ status) (err error) {
			binlog, err = c.row(ctx, "show master status")
			return err
		})
	})
	vip := forward(t, n1)
	sqlOn(n2, "stop slave",
		fmt.Sprintf("change master to master_host = '%s', master_port = %d, master_log_file = '%s', master_log_pos = %s, master_use_gtid = no",
			vip.IP, vip.Port, binlog["file"], binlog["position"]),
		"start slave")
	n1.Write(2)
	n2.ExpectRows(1, 2)

	n1.SetWaitFor()
	joins(t, n1, n2)
	n1.Write(3)
	n2.ExpectRows(1, 2, 3)
	if source := n2.EnsureRunning(false).Source; source != "n1" {
		t.Fatalf("under Haven, the replica's source is %q, want n1", source)
	}
}
