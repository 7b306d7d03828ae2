// Command traffic provides both ends of a load-balanced service in a lab: servers
// that answer with their name, and clients that count the answers.
//
//	traffic serve [-http] [-page NAME=TEXT]… ADDRESS:PORT [NAME]
//	traffic connect [-n 1000] [-timeout 2s] [-http PATH] ADDRESS:PORT
//	traffic gap [-for 10s] [-timeout 200ms] [-most 5s] [-http PATH] ADDRESS:PORT
//	traffic hold [-for 10s] [-every 200ms] ADDRESS:PORT
//	traffic ask [-every 10ms] [-timeout 100ms] ADDRESS:PORT
//	traffic steady [-while /run/steady] ADDRESS:PORT
//
// serve sends its name (by default the host's) on each connection, then echoes
// each line after its name. With -http it serves its name at / and each page's
// text at that page's name.
//
// connect makes connections one after the other, prints the count per server,
// and fails if any connection did. gap connects repeatedly, prints the longest
// time without an answer, and fails if that exceeds -most. hold keeps one
// connection open, exchanges lines on it, and fails if it breaks. ask connects until
// it is ended, and prints a line each time: the Unix time, then the server's name,
// or a dash and the error.
//
// steady holds a connection and sends a ping every 10 ms. It creates a file when it has
// begun, and ends when that is removed. It fails if the connection has broken or a ping
// is lost. A late answer is not a lost one, so a busy machine does not make it fail.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "traffic:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) == 0 {
		return errors.New("serve, connect, gap, hold, ask or steady")
	}
	flags := flag.NewFlagSet(args[0], flag.ContinueOnError)
	v := client{out: out}
	var pages pageList
	var serveHTTP bool
	var file string
	switch args[0] {
	case "serve":
		flags.BoolVar(&serveHTTP, "http", false, "answer HTTP")
		flags.Var(&pages, "page", "NAME=TEXT: a page beside the host's name")
	case "connect":
		flags.IntVar(&v.n, "n", 1000, "number of connections")
		flags.DurationVar(&v.timeout, "timeout", 2*time.Second, "of each")
		flags.StringVar(&v.path, "http", "", "ask for this page")
	case "gap":
		flags.DurationVar(&v.duration, "for", 10*time.Second, "how long")
		flags.DurationVar(&v.timeout, "timeout", 200*time.Millisecond, "of each connection")
		flags.DurationVar(&v.maxGap, "most", 0, "longest acceptable time without an answer; 0: no limit")
		flags.StringVar(&v.path, "http", "", "ask for this page")
	case "hold":
		flags.DurationVar(&v.duration, "for", 10*time.Second, "how long")
		flags.DurationVar(&v.interval, "every", 200*time.Millisecond, "between two lines")
		v.timeout = 30 * time.Second
	case "ask":
		flags.DurationVar(&v.interval, "every", 10*time.Millisecond, "from one connection to the next")
		flags.DurationVar(&v.timeout, "timeout", 100*time.Millisecond, "of each connection")
	case "steady":
		flags.StringVar(&file, "while", "/run/steady", "the file")
		v.duration = time.Hour
		v.interval = 10 * time.Millisecond
		v.timeout = 20 * time.Second
	default:
		return fmt.Errorf("%q is none of serve, connect, gap, hold, ask and steady", args[0])
	}
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if flags.NArg() < 1 {
		return errors.New("no ADDRESS:PORT")
	}
	v.address = flags.Arg(0)

	switch args[0] {
	case "serve":
		name, _ := os.Hostname()
		return serve(ctx, v.address, cmp.Or(flags.Arg(1), name), serveHTTP, pages)
	case "connect":
		return v.connect(ctx)
	case "gap":
		return v.gap(ctx)
	case "ask":
		return v.ask(ctx)
	case "steady":
		return v.steady(ctx, file)
	}
	return v.hold(ctx)
}

// pageList is the pages of -page.
type pageList map[string]string

func (p *pageList) String() string { return "" }

func (p *pageList) Set(s string) error {
	name, text, ok := strings.Cut(s, "=")
	if !ok {
		return errors.New("NAME=TEXT is wanted")
	}
	if *p == nil {
		*p = pageList{}
	}
	(*p)["/"+strings.TrimPrefix(name, "/")] = text
	return nil
}

// idleTimeout is how long a server waits for a line.
const idleTimeout = 10 * time.Minute

func serve(ctx context.Context, address, name string, web bool, pages pageList) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	if web {
		err = servePages(l, name, pages)
	} else {
		err = serveEcho(l, name)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func servePages(l net.Listener, name string, pages pageList) error {
	handler := func(w http.ResponseWriter, r *http.Request) {
		text := name
		if page, ok := pages[r.URL.Path]; ok {
			text = page
		} else if r.URL.Path != "/" {
			http.NotFound(w, r)
			return
		}
		_, _ = fmt.Fprintln(w, text)
	}
	s := http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(handler)}
	s.SetKeepAlivesEnabled(false)
	return s.Serve(l)
}

func serveEcho(l net.Listener, name string) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go echoLines(c, name)
	}
}

// echoLines sends the server's name, and then each line that it receives after that name.
func echoLines(c net.Conn, name string) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(idleTimeout))
	_, _ = fmt.Fprintln(c, name)
	for lines := bufio.NewScanner(c); lines.Scan(); {
		_ = c.SetDeadline(time.Now().Add(idleTimeout))
		if _, err := fmt.Fprintln(c, name, lines.Text()); err != nil {
			return
		}
	}
}

// client is one of the commands that connect.
type client struct {
	address, path     string
	n                 int
	duration          time.Duration
	interval, timeout time.Duration
	maxGap            time.Duration
	out               io.Writer
	connected         chan struct{} // hold closes it when it has its connection; may be nil
}

// request makes one connection and returns the server's name.
func (v *client) request(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, v.timeout)
	defer cancel()
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", v.address)
	if err != nil {
		return "", err
	}
	defer c.Close()
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(deadline)
	r := bufio.NewReader(c)
	if v.path == "" {
		name, err := r.ReadString('\n')
		return strings.TrimSpace(name), err
	}

	if _, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", v.path, v.address); err != nil {
		return "", err
	}
	answer, err := http.ReadResponse(r, nil)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, 1<<16))
	if err == nil && answer.StatusCode != http.StatusOK {
		err = errors.New(answer.Status)
	}
	return strings.TrimSpace(string(body)), err
}

func (v *client) connect(ctx context.Context) error {
	names := map[string]int{}
	failures := map[string]int{}
	failed := 0
	var longest time.Duration
	for range v.n {
		begin := time.Now()
		name, err := v.request(ctx)
		if err != nil {
			failed++
			failures[err.Error()]++
		} else {
			names[name]++
		}
		longest = max(longest, time.Since(begin))
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	fmt.Fprintf(v.out, "%d answered, %d failed, longest %s\n", v.n-failed, failed, longest.Round(time.Millisecond))
	for _, name := range slices.Sorted(maps.Keys(names)) {
		fmt.Fprintln(v.out, name, names[name])
	}
	if failed == 0 {
		return nil
	}
	var texts []string
	for _, text := range slices.Sorted(maps.Keys(failures)) {
		texts = append(texts, fmt.Sprintf("%d times %s", failures[text], text))
	}
	return errors.New(strings.Join(texts, "; "))
}

func (v *client) gap(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, v.duration)
	defer cancel()
	last := time.Now()
	longest := time.Duration(0)
	answered := 0
	for ctx.Err() == nil {
		_, err := v.request(ctx)
		if err == nil {
			now := time.Now()
			longest = max(longest, now.Sub(last))
			last = now
			answered++
		}
	}
	longest = max(longest, time.Since(last))
	fmt.Fprintf(v.out, "longest %d ms without an answer, %d answers\n", longest.Milliseconds(), answered)
	if v.maxGap > 0 && longest > v.maxGap {
		return fmt.Errorf("%s without an answer; the limit is %s", longest.Round(time.Millisecond), v.maxGap)
	}
	return nil
}

func (v *client) ask(ctx context.Context) error {
	tick := time.Tick(v.interval)
	for ctx.Err() == nil {
		name, err := v.request(ctx)
		if err != nil {
			name = "- " + err.Error()
		}
		if _, err := fmt.Fprintf(v.out, "%.3f %s\n", float64(time.Now().UnixMilli())/1000, name); err != nil {
			return err
		}
		<-tick
	}
	return nil
}

func (v *client) hold(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, v.duration)
	defer cancel()
	c, err := net.DialTimeout("tcp", v.address, v.timeout)
	if err != nil {
		return err
	}
	defer c.Close()
	if v.connected != nil {
		close(v.connected)
	}

	r := bufio.NewReader(c)
	name := ""
	longest := time.Duration(0)
	lines := 0
	for ; ctx.Err() == nil; lines++ {
		begin := time.Now()
		_ = c.SetDeadline(begin.Add(v.timeout))
		answer, err := r.ReadString('\n')
		if err != nil {
			return fmt.Errorf("after %d lines: %w", lines, err)
		}
		longest = max(longest, time.Since(begin))
		first, _, _ := strings.Cut(strings.TrimSpace(answer), " ")
		if name == "" {
			name = first
		} else if first != name {
			return fmt.Errorf("after %d lines of %s another server answers: %s", lines, name, first)
		}

		timer := time.NewTimer(v.interval)
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		if _, err := fmt.Fprintln(c, lines); err != nil {
			return fmt.Errorf("after %d lines: %w", lines, err)
		}
	}
	fmt.Fprintf(v.out, "%d lines of %s, longest wait %d ms\n", lines, name, longest.Milliseconds())
	return nil
}
