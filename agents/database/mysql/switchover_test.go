package mysql

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"haven/agents/database"
	"haven/test/support/machine"
)

func TestSlowDemotionsAndPromotions(t *testing.T) {
	machine.Slow(t)
	nodes := handMade(t, mariaDB(t), 2)
	n1, n2 := nodes[0], nodes[1]
	n1.SetWaitFor()
	joins(t, n1, n2)

	t.Log("a large transaction holds up a switchover only while it runs a statement")
	preparer := n1.Server
	client, err := application(t.Context(), n1)
	check(t, err)
	t.Cleanup(client.close) // after the end of the context, which cancels its statement
	check(t, client.run(t.Context(), "begin", "insert into app.t select seq from app.seq_2_to_60000"))
	prepareDemotion := func(ctx context.Context) error {
		time.Sleep(200 * time.Millisecond) // InnoDB refreshes its list of transactions only after 100 ms without a reader
		return preparer.PrepareDemotion(ctx)
	}
	n1.Until("the idle transaction is ignored", prepareDemotion) // the server answers before it clears the statement's text
	go func() { _ = client.run(t.Context(), "update app.t set n = -1 - sleep(600) where n = 1") }()
	n1.Do("PrepareDemotion", func(ctx context.Context) error {
		for {
			err := prepareDemotion(ctx)
			if errors.Is(err, database.ErrLargeStatement) {
				return nil
			}
			if err != nil {
				return err
			}
		}
	})

	t.Log("a replica whose primary has failed in the middle of its login detaches promptly")
	port, loggingIn := greetAndFreeze(t, n1)
	sqlOn(n2, "stop slave", fmt.Sprint("change master to master_host = '127.0.0.1', master_port = ", port), "start slave")
	n2.Until("log in", func(context.Context) error {
		if len(loggingIn) == 0 {
			return errors.New("it has not answered the greeting")
		}
		return nil
	})
	began := time.Now()
	n2.Position(false)
	took := time.Since(began)
	t.Logf("it took %v", took)
	if took > 15*time.Second {
		t.Error("that is too long")
	}

	t.Log("the setting for that ends with a promotion")
	says(n2, "select @@global.net_retry_count", "1")
	n2.MakePrimary()
	says(n2, "select @@global.net_retry_count", "10")
	n2.AppendToFile("/etc/mysql/my.cnf", "[mysqld]\nnet-retry-count = 7\n")
	n2.MakePrimary()
	says(n2, "select @@global.net_retry_count", "7")
}

// greetAndFreeze listens on a port of 127.0.0.1, and sends the first client the primary's greeting and nothing more.
// answered gets a value when the client has responded.
func greetAndFreeze(t *testing.T, primary *node) (port int, answered <-chan bool) {
	upstream, err := new(net.Dialer).DialContext(t.Context(), "tcp", primary.Address.String())
	check(t, err)
	defer upstream.Close()
	greeting := make([]byte, 1024)
	size, err := upstream.Read(greeting)
	check(t, err)

	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = l.Close() })
	responses := make(chan bool, 1)
	go func() {
		client, err := l.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		_, _ = client.Write(greeting[:size])
		_, _ = client.Read(make([]byte, 1))
		responses <- true
		<-t.Context().Done()
	}()
	return l.Addr().(*net.TCPAddr).Port, responses
}
