package checks

import (
	"errors"
	"net"
	"strings"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/resp"
)

func init() {
	register(config.CheckRedis, func(t Target, _ Options) (Probe, error) {
		dial, err := dialerFor(t)
		if err != nil {
			return nil, err
		}
		m, err := newMatcher(t.Check)
		if err != nil {
			return nil, err
		}
		command := strings.Fields(t.Check.Send)
		if len(command) == 0 {
			if !m.empty() {
				return nil, diag.New("expect and match of a redis check apply to the answer to a command: name it in send")
			}
			command = []string{"PING"}
		}
		return dialogueProbe(dial, func(d *dialogue, _ net.Conn) error {
			pass, err := password(t.Check)
			if err != nil {
				return err
			}
			return checkRedis(d, t.Check.Login, pass, command, m)
		}), nil
	})
}

// checkRedis logs in if there is a password and sends a command, PING if the
// check names none. PING must return
// PONG; any other command must succeed and match. So a server that is loading
// its data, or needs a password that the check lacks, is down.
func checkRedis(d *dialogue, login, pass string, command []string, m matcher) error {
	if pass != "" {
		auth := []string{"AUTH", pass}
		if login != "" {
			auth = []string{"AUTH", login, pass}
		}
		if _, err := redisCommand(d, auth); err != nil {
			return err
		}
	}
	text, err := redisCommand(d, command)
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

func redisCommand(d *dialogue, words []string) (string, error) {
	what := "the answer to " + words[0]
	text, err := resp.Do(d.r, d.w, words...)
	var refused resp.Error
	switch {
	case errors.As(err, &refused):
		return "", diag.Errorf("%s is %s", what, excerpt([]byte(refused)))
	case err != nil:
		return "", stepError(what, err)
	}
	return text, nil
}
