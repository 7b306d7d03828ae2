package postgresql

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/problem"
)

// Validate implements database.Server. Only a running server can check pg_hba.conf.
func (s *server) Validate(ctx context.Context) ([]problem.Problem, error) {
	l, err := s.locate()
	if err != nil {
		return nil, err
	}
	// With -C the program reads its settings as for a start, prints one, and exits.
	args := []string{"-C", "port", "-D", l.data, "-c", "config_file=" + l.config}
	for name, option := range l.options {
		args = append(args, "-c", name+"="+option.Value)
	}
	out, err := s.Runner.Run(ctx, l.command("postgres", args...))
	if err != nil || out.Killed {
		return nil, err
	}
	if said := logMessages(out.All); out.Exit != 0 && len(said) > 0 {
		return []problem.Problem{l.startFinding(said)}, nil
	}

	if _, err := l.postmaster(); err != nil {
		return nil, nil
	}
	c, err := l.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.close()
	running, err := c.runningSettings(ctx)
	if err != nil {
		return nil, err
	}
	return c.inspectAuthentication(ctx, running, hbaRules)
}

var (
	logMessage = database.LazyRegexp(`(?m)\b(?:LOG|FATAL): +(.*)`)
	namedFile  = database.LazyRegexp(`file "([^"]+)"(?: line (\d+))?`)
)

// logMessages returns the messages in the server's output without their prefixes, which change with every run.
func logMessages(output string) (messages []string) {
	for _, m := range logMessage().FindAllStringSubmatch(output, -1) {
		messages = append(messages, m[1])
	}
	return messages
}

// startFinding describes the error for which the server has rejected its files.
func (l *layout) startFinding(messages []string) problem.Problem {
	part := "configuration"
	place := "a configuration file"
	for _, m := range namedFile().FindAllStringSubmatch(strings.Join(messages, "\n"), -1) {
		if !slices.Contains(l.included, m[1]) && m[1] != l.autoFile() {
			continue
		}
		place = m[1]
		part = m[1] + ":" + m[2]
		if line, err := strconv.Atoi(m[2]); err == nil {
			place = fileEntry{file: m[1], line: line}.place()
		}
		break
	}
	return problem.Problem{
		Code:     replication.Degrades,
		Part:     part,
		Headline: replication.ConfigurationError,
		Cause:    place + " has an error",
		Output:   diag.Output(messages[0]),
		Fix:      "correct " + place,
	}
}
