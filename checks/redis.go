package checks

import (
	"bufio"
	"errors"
	"io"
	"net"
	"strings"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/resp"
)

func init() {
	register(config.CheckRedis, func(t Target, _ Options) (Probe, error) {
		m, err := newMatcher(t.Check)
		if err != nil {
			return nil, err
		}
		command := strings.Fields(t.Check.Send)
		if len(command) == 0 {
			command = []string{"PING"}
		}
		return dialogueProbe(t, func(conn net.Conn) error {
			pass, err := password(t.Check)
			if err != nil {
				return err
			}
			return checkRedis(conn, t.Check.Login, pass, command, m)
		})
	})
}

// checkRedis logs in if there is a password and sends a command, PING if the
// check names none. PING must return
// PONG; any other command must succeed and match. So a server that is loading
// its data, or needs a password that the check lacks, is down.
func checkRedis(conn io.ReadWriter, login, pass string, command []string, m matcher) error {
	r := bufio.NewReader(conn)
	if pass != "" {
		auth := []string{"AUTH", pass}
		if login != "" {
			auth = []string{"AUTH", login, pass}
		}
		if _, err := redisCommand(r, conn, auth); err != nil {
			return err
		}
	}
	text, err := redisCommand(r, conn, command)
	if err != nil {
		return err
	}
	if len(command) == 1 && strings.EqualFold(command[0], "PING") && text != "PONG" {
		return diag.Errorf("the answer to PING is %s, not PONG", excerpt([]byte(text)))
	}
	if err := m.check([]byte(text)); err != nil {
		return diag.Errorf("the answer to %s: %w", strings.Join(command, " "), err)
	}
	return nil
}

func redisCommand(r *bufio.Reader, w io.Writer, words []string) (string, error) {
	what := "the answer to " + words[0]
	text, err := resp.Do(r, w, words...)
	var refused resp.Error
	switch {
	case errors.As(err, &refused):
		return "", diag.Errorf("%s is %s", what, excerpt([]byte(refused)))
	case err != nil:
		return "", stepError(what, err)
	}
	return text, nil
}
