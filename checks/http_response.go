package checks

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"haven/internal/diag"
)

const (
	// maxHeaderBytes limits the size of a response's header. net/http keeps the whole header in
	// memory, and thousands of probes may run at once.
	maxHeaderBytes = 64 << 10
	// maxInterim limits the informational responses (1xx) that are read.
	maxInterim = 5
)

var (
	errNotHTTP       = diag.New("the server does not speak HTTP")
	errHeaderTooLong = diag.New("the server sent a header of more than 64 KiB")
)

// readResponse reads the header of the final response to a request with the given method. It
// resets buf to read from conn; the response's body then reads from buf.
//
// The caller must close the connection instead of the body, because closing the body would read the body to its end.
func readResponse(conn io.Reader, buf *bufio.Reader, method string) (*http.Response, error) {
	limiter := &headerLimiter{r: conn, remaining: maxHeaderBytes}
	buf.Reset(limiter)

	for range maxInterim {
		start := peekLine(buf)
		response, err := http.ReadResponse(buf, &http.Request{Method: method})
		switch {
		case limiter.err != nil:
			return nil, limiter.err
		case err != nil && strings.HasPrefix(start, "HTTP/"):
			return nil, diag.Errorf("%w: %s", errNotHTTP, excerptOf([]byte(err.Error()), 100))
		case err != nil || response.StatusCode < 100:
			return nil, diag.Errorf("%w: it sent %s", errNotHTTP, excerpt([]byte(start)))
		case response.StatusCode >= 200:
			limiter.remaining = math.MaxInt // the connection has its own limit for the body
			return response, nil
		}
	}
	return nil, diag.Errorf("the server sent more than %d interim (1xx) responses", maxInterim)
}

// peekLine waits for data and returns what has arrived of the next line, without consuming it.
func peekLine(buf *bufio.Reader) string {
	if _, err := buf.Peek(1); err != nil {
		return ""
	}
	data, _ := buf.Peek(buf.Buffered())
	line, _, _ := bytes.Cut(data, []byte("\n"))
	return string(line)
}

// headerLimiter limits the bytes that are read for a header. It also records why reading has
// failed, because net/http reports a line that is cut off by a timeout as a syntax error.
type headerLimiter struct {
	r         io.Reader
	remaining int
	err       error
}

func (l *headerLimiter) Read(b []byte) (int, error) {
	if l.remaining == 0 {
		l.err = errHeaderTooLong
		return 0, l.err
	}
	n, err := l.r.Read(b[:min(len(b), l.remaining)])
	l.remaining -= n
	if n == 0 && err != nil { // TLS may return EOF together with the end of a valid response
		l.err = err
	}
	return n, err
}

// formatStatus returns a status code with its standard text, such as "404 Not Found".
func formatStatus(code int) string {
	if text := http.StatusText(code); text != "" {
		return fmt.Sprintf("%d %s", code, text)
	}
	return strconv.Itoa(code)
}

var blockPool = sync.Pool{New: func() any {
	b := make([]byte, 8<<10)
	return &b
}}

// validate reads a body and compares it with the check's expectation. The whole
// body, or its first MiB, must arrive: a server that stops halfway is down.
// The body is never held in memory.
func (p *httpProbe) validate(body io.Reader) error {
	block := blockPool.Get().(*[]byte)
	defer blockPool.Put(block)
	scanner := &bodyScanner{r: body, wanted: p.match.expect, found: len(p.match.expect) == 0}
	if p.hash != nil {
		scanner.hash = p.hash()
	}
	if p.match.match != nil {
		runes := readerPool.Get().(*bufio.Reader)
		runes.Reset(scanner)
		matched := p.match.match.MatchReader(runes)
		runes.Reset(nil)
		readerPool.Put(runes)
		readOK := scanner.err == nil || errors.Is(scanner.err, io.EOF) || errors.Is(scanner.err, errResponseTooLarge)
		if !matched && readOK {
			return diag.Errorf("the page, %s, does not match %q", excerpt(scanner.start), p.match.match)
		}
	}

	for scanner.err == nil {
		_, _ = scanner.Read(*block)
	}
	complete := errors.Is(scanner.err, io.EOF)
	switch {
	case !complete && !errors.Is(scanner.err, errResponseTooLarge):
		return diag.Errorf("the page is truncated: %s", describeError(scanner.err))
	case !scanner.found:
		return diag.Errorf("the page, %s, does not contain %q", excerpt(scanner.start), p.match.expect)
	case scanner.hash != nil && !complete:
		return errResponseTooLarge
	case scanner.hash != nil && !bytes.Equal(scanner.hash.Sum(nil), p.digest):
		return diag.Errorf("the page digest does not match: got %x", scanner.hash.Sum(nil))
	}
	return nil
}

// bodyScanner is a reader that searches for a text, keeps the first bytes, and
// hashes the data.
type bodyScanner struct {
	r      io.Reader
	err    error // how the reading ended
	start  []byte
	wanted []byte
	found  bool
	tail   []byte // the last bytes read, for matches that span two reads
	hash   hash.Hash
}

func (s *bodyScanner) Read(b []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.r.Read(b)
	s.err = err
	b = b[:n]
	if room := 64 - len(s.start); room > 0 {
		s.start = append(s.start, b[:min(room, n)]...)
	}
	if s.hash != nil {
		s.hash.Write(b)
	}
	if !s.found && n > 0 {
		keep := len(s.wanted) - 1
		s.tail = append(s.tail, b[:min(n, keep)]...)
		s.found = bytes.Contains(s.tail, s.wanted) || bytes.Contains(b, s.wanted)
		if n >= keep {
			s.tail = append(s.tail[:0], b[n-keep:]...)
		} else if extra := len(s.tail) - keep; extra > 0 {
			s.tail = append(s.tail[:0], s.tail[extra:]...)
		}
	}
	return n, err
}
