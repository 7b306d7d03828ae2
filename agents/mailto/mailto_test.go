package mailto

import (
	"context"
	"log/slog"
	"net"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

// recorder stands for the programs of a node.
type recorder struct {
	process.Spawner
	commands []process.Command
	exit     int
}

func (r *recorder) Run(_ context.Context, c process.Command) (process.Output, error) {
	r.commands = append(r.commands, c)
	return process.Output{Exit: r.exit}, nil
}

func begin(t *testing.T, word string, program bool) (context.Context, *Agent, *agents.Call, *recorder) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if program {
		if err := os.WriteFile(filepath.Join(dir, "mail"), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	r, _ := config.ParseWord(word)
	programs := &recorder{}
	return ctx, &Agent{Dir: dir}, &agents.Call{Group: "web", Resource: r, Runner: programs, Log: slog.New(slog.DiscardHandler)}, programs
}

// TestMails: each change sends one mail, and a mail that is refused fails nothing.
func TestMails(t *testing.T) {
	ctx, a, c, programs := begin(t, "MailTo::root,b@example.org::Shop", true)
	programs.exit = 1
	for i, want := range []agents.Outcome{agents.Stopped, agents.Running, agents.Running, agents.Running, agents.Stopped, agents.Stopped} {
		if r := []func(context.Context, *agents.Call) agents.Report{a.Stop, a.Start, a.Start, a.Monitor, a.Stop, a.Stop}[i](ctx, c); r.Outcome != want {
			t.Errorf("operation %d: %+v", i, r)
		}
	}
	host, _ := os.Hostname()
	var got []string
	for _, command := range programs.commands {
		got = append(got, strings.Join(command.Args, "|"))
	}
	if want := "-s|Shop starts on " + host + "|root|b@example.org -s|Shop stops on " + host + "|root|b@example.org"; strings.Join(got, " ") != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestAdoption: nothing has moved, so there is no mail.
func TestAdoption(t *testing.T) {
	ctx, a, c, programs := begin(t, "MailTo::root", true)
	c.Adopt = true
	probe := a.Monitor(ctx, c)
	start := a.Start(ctx, c)
	if probe.Outcome != agents.Undetectable || start.Outcome != agents.Running || len(programs.commands) > 0 {
		t.Errorf("%+v, %+v, %v", probe, start, programs.commands)
	}
}

// serveSMTP gives the agent a mail server that sends these replies, and then takes one mail.
func serveSMTP(t *testing.T, a *Agent, replies ...string) <-chan string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	a.SMTP = l.Addr().String()
	mail := make(chan string, 1)
	go func() {
		defer close(mail)
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		text := textproto.NewConn(conn)
		for _, answer := range replies {
			_ = text.PrintfLine("%s", answer)
			_, _ = text.ReadLine()
		}
		_ = text.PrintfLine("354 go on")
		data, _ := text.ReadDotBytes()
		_ = text.PrintfLine("250 ok")
		mail <- string(data)
	}()
	return mail
}

// TestWithoutProgram: the node's mail server gets the mail.
func TestWithoutProgram(t *testing.T) {
	ctx, a, c, _ := begin(t, "MailTo::root", false)
	mail := serveSMTP(t, a, "220 hello", "250 ok", "250 ok", "250 ok")
	if r := a.Start(ctx, c); r.Outcome != agents.Running || r.Reason != "" {
		t.Fatalf("%+v", r)
	}
	text := <-mail
	if !strings.Contains(text, "To: <root@localhost>\n") || !strings.Contains(text, "Subject: Group web starts on ") {
		t.Error(text)
	}
}

// TestRefusedRecipient: the refusal is reported, and the other recipients still get the mail.
func TestRefusedRecipient(t *testing.T) {
	ctx, a, c, _ := begin(t, "MailTo::nobody@example.org,ops@example.org", false)
	mail := serveSMTP(t, a, "220 hello", "250 ok", "250 ok", "550 no such user", "250 reset", "250 ok", "250 ok")
	if r := a.Start(ctx, c); r.Outcome != agents.Running || !strings.Contains(r.Reason, "no such user") {
		t.Fatalf("%+v", r)
	}
	if text := <-mail; !strings.Contains(text, "To: <ops@example.org>\n") {
		t.Error(text)
	}
}

func TestCheck(t *testing.T) {
	for _, word := range []string{"MailTo", "MailTo::,", "MailTo::-oQ/tmp", "MailTo::root::a::b"} {
		if r, _ := config.ParseWord(word); new(Agent).Check(r) == nil {
			t.Errorf("%s is accepted", word)
		}
	}
}
