package redis

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/resp"
)

// client is a connection to a server. It ends with the context in which it was made.
type client struct {
	conn   net.Conn
	reader *bufio.Reader
	stop   func() bool
}

// dial connects, and logs in if there is a password. user may be empty.
func dial(ctx context.Context, network, address, user, password string) (*client, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &client{conn: conn, reader: bufio.NewReader(conn)}
	c.stop = context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	switch {
	case password == "":
	case user == "":
		_, err = c.call("AUTH", password)
	default:
		_, err = c.call("AUTH", user, password)
	}

	// A server that was started before the password was added to its file rejects AUTH, but then needs no password.
	refused, isRefusal := errors.AsType[resp.Error](err)
	needsNoPassword := user == "" && isRefusal && refused.Code() == "ERR"
	if err != nil && !needsNoPassword {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *client) close() {
	c.stop()
	_ = c.conn.Close()
}

// call sends a command. Errors name only its first word, because the others may be secret.
func (c *client) call(words ...string) (string, error) {
	text, err := resp.Do(c.reader, c.conn, words...)
	var refused resp.Error
	errors.As(err, &refused)
	switch {
	case err == nil:
		return text, nil
	case strings.Contains(string(refused), "max number of clients"):
		return "", database.ErrBusy
	case refused.Code() == "LOADING":
		return "", diag.Errorf("%w: it is loading its data", database.ErrStarting)
	case refused.Code() == "NOAUTH":
		return "", diag.Errorf("the server requires a password that is not in its configuration file; set the parameter password_file: %w", err)
	}
	return "", diag.Errorf("the command %s failed: %w", words[0], err)
}

// do sends commands until one fails.
func (c *client) do(commands ...[]string) error {
	for _, words := range commands {
		if _, err := c.call(words...); err != nil {
			return err
		}
	}
	return nil
}

func configSet(name string, value any) []string {
	return []string{"CONFIG", "SET", name, fmt.Sprint(value)}
}

func replicaOf(a netip.AddrPort) []string {
	return []string{"REPLICAOF", a.Addr().String(), strconv.Itoa(int(a.Port()))}
}

// info is the answer to INFO (redis.io/docs/latest/commands/info).
type info map[string]string

// info returns ErrStarting while the server loads its data, because its offsets mean nothing then.
func (c *client) info() (info, error) {
	text, err := c.call("INFO")
	if err != nil {
		return nil, err
	}
	i := parseFields(text, "\r\n", ":")
	if i["loading"] == "1" {
		return nil, diag.Errorf("%w: it has loaded %s%% of its data", database.ErrStarting, i["loading_loaded_perc"])
	}
	return i, nil
}

func parseFields(text, fieldSeparator, valueSeparator string) info {
	i := info{}
	for field := range strings.SplitSeq(text, fieldSeparator) {
		if name, value, ok := strings.Cut(field, valueSeparator); ok {
			i[name] = value
		}
	}
	return i
}

// number returns 0 for a field that is missing or negative.
func (i info) number(name string) uint64 {
	n, _ := strconv.ParseUint(i[name], 10, 64)
	return n
}

func (i info) isPrimary() bool { return i["role"] == "master" }
func (i info) linkUp() bool    { return i["master_link_status"] == "up" }
func (i info) offset() uint64  { return i.number("master_repl_offset") }

// replicationID identifies the sequence of writes that offset counts. Each promotion begins a new one.
func (i info) replicationID() string { return i["master_replid"] }

func (i info) follows(a netip.AddrPort) bool {
	return !i.isPrimary() && i["master_host"] == a.Addr().String() && i.number("master_port") == uint64(a.Port())
}

// isPrefixOf reports whether the server's writes are a prefix of the other server's.
func (i info) isPrefixOf(other info) bool {
	inCurrentHistory := i.replicationID() == other.replicationID() && i.offset() <= other.offset()
	inPreviousHistory := i.replicationID() == other["master_replid2"] && i.offset() < other.number("second_repl_offset")
	return inCurrentHistory || inPreviousHistory
}

func (i info) isEmpty() bool {
	for name, value := range i {
		if strings.HasPrefix(name, "db") && strings.HasPrefix(value, "keys=") {
			return false
		}
	}
	return true
}
