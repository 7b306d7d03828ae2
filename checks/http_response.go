package checks

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync"
)

// response holds the parts of an HTTP response that a check needs.
type response struct {
	status   int
	location string
	body     io.Reader
}

func (a response) line() string {
	if text := http.StatusText(a.status); text != "" {
		return fmt.Sprintf("%d %s", a.status, text)
	}
	return strconv.Itoa(a.status)
}

const (
	// maxHead is the maximum total size of an HTTP header.
	maxHead = 256 << 10
	// maxInterim is how many interim answers (1xx) are skipped.
	maxInterim = 5
)

var (
	errNotHTTP  = errors.New("the server does not speak HTTP")
	errLongHead = errors.New("the server has sent a header of more than 256 KiB")
)

// readResponse reads the header of the response to a request with that method.
// The body remains in r.
func readResponse(r *bufio.Reader, method string) (response, error) {
	for range maxInterim {
		a, err := readHead(r, method)
		if err != nil || a.status/100 != 1 {
			return a, err
		}
	}
	return response{}, fmt.Errorf("the server has sent more than %d interim answers", maxInterim)
}

func readHead(r *bufio.Reader, method string) (response, error) {
	var a response
	head := 0
	line, err := headLine(r, &head)
	if err != nil {
		return a, err
	}
	a.status, err = statusOf(line)
	if err != nil {
		return a, err
	}
	old := bytes.HasPrefix(line, []byte("HTTP/1.0 ")) // HTTP/1.0 has no transfer encodings: ignore that header
	length := int64(-1)
	chunked := false
	matters := false
	for {
		line, err := headLine(r, &head)
		if err != nil {
			return a, err
		}
		if len(line) == 0 {
			break
		}
		if line[0] == ' ' || line[0] == '\t' { // the rest of a folded line
			if matters {
				return a, fmt.Errorf("%w: a relevant header line is folded", errNotHTTP)
			}
			continue
		}
		name, value, ok := bytes.Cut(line, []byte(":"))
		if !ok {
			return a, errNotHTTP
		}
		matters = true
		value = bytes.TrimSpace(value)
		switch {
		case isField(name, "location"):
			a.location = string(value)
		case isField(name, "content-length"):
			n, err := strconv.ParseUint(string(value), 10, 63)
			if err != nil || length >= 0 && length != int64(n) {
				return a, fmt.Errorf("%w: its Content-Length is %s", errNotHTTP, excerpt(value))
			}
			length = int64(n)
		case isField(name, "transfer-encoding") && !old:
			if !bytes.EqualFold(value, []byte("chunked")) {
				return a, fmt.Errorf("the server uses the transfer encoding %s, which was not requested", excerpt(value))
			}
			chunked = true
		default:
			matters = false
		}
	}
	a.body = bodyReader(r, method, a.status, chunked, length)
	return a, nil
}

// isField compares a header name, ignoring case. The length test excludes
// non-ASCII letters that fold to ASCII.
func isField(name []byte, want string) bool {
	return len(name) == len(want) && bytes.EqualFold(name, []byte(want))
}

// bodyReader returns the body that follows a header (RFC 9112, 6.3). length is
// -1 without a Content-Length.
func bodyReader(r io.Reader, method string, status int, chunked bool, length int64) io.Reader {
	switch {
	case method == "HEAD", method == "CONNECT" && status/100 == 2, status/100 == 1, status == 204, status == 304:
		return strings.NewReader("")
	case chunked:
		return httputil.NewChunkedReader(r)
	case length >= 0:
		return &exactReader{r, length}
	default:
		return r
	}
}

// headLine reads one header line, valid until the next read. A line longer
// than the buffer is truncated; the relevant ones are shorter.
func headLine(r *bufio.Reader, head *int) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	*head += len(line)
	if errors.Is(err, bufio.ErrBufferFull) {
		kept := bytes.Clone(line)
		for errors.Is(err, bufio.ErrBufferFull) && *head <= maxHead {
			line, err = r.ReadSlice('\n')
			*head += len(line)
		}
		line = kept
	}
	if *head > maxHead {
		return nil, errLongHead
	}
	if err != nil {
		return nil, err
	}
	return bytes.TrimRight(line, "\r\n"), nil
}

// statusOf reads HTTP/1.1 200 OK.
func statusOf(line []byte) (int, error) {
	protocol, rest, _ := bytes.Cut(line, []byte(" "))
	rest = bytes.TrimLeft(rest, " ")
	if !bytes.HasPrefix(protocol, []byte("HTTP/")) || len(rest) < 3 || len(rest) > 3 && rest[3] != ' ' {
		return 0, fmt.Errorf("%w: it says %s", errNotHTTP, excerpt(line))
	}
	n := 0
	for _, c := range rest[:3] {
		if c < '0' || c > '9' {
			return 0, fmt.Errorf("%w: it says %s", errNotHTTP, excerpt(line))
		}
		n = n*10 + int(c-'0')
	}
	if n < 100 {
		return 0, fmt.Errorf("%w: it says %s", errNotHTTP, excerpt(line))
	}
	return n, nil
}

// exactReader reads a body of known length. An early EOF is an error.
type exactReader struct {
	r    io.Reader
	left int64
}

func (e *exactReader) Read(b []byte) (int, error) {
	if e.left == 0 {
		return 0, io.EOF
	}
	n, err := e.r.Read(b[:min(int64(len(b)), e.left)])
	e.left -= int64(n)
	if err == io.EOF && e.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

var blocks = sync.Pool{New: func() any { b := make([]byte, 8<<10); return &b }}

// validate reads a body and compares it with the check's expectation. The whole
// body, or its first MiB, must arrive: a server that stops halfway is down.
// The body is never held in memory.
func (p *httpProbe) validate(a response) error {
	block := blocks.Get().(*[]byte)
	defer blocks.Put(block)
	seen := &bodyScanner{r: a.body, wanted: p.match.expect, found: len(p.match.expect) == 0}
	if p.hash != nil {
		seen.hash = p.hash()
	}
	if p.match.match != nil {
		runes := readers.Get().(*bufio.Reader)
		runes.Reset(seen)
		matched := p.match.match.MatchReader(runes)
		runes.Reset(nil)
		readers.Put(runes)
		if !matched && (seen.err == nil || errors.Is(seen.err, io.EOF) || errors.Is(seen.err, errTooMuch)) {
			return fmt.Errorf("the page, %s, does not match %q", excerpt(seen.start), p.match.match)
		}
	}
	for seen.err == nil {
		_, _ = seen.Read(*block)
	}
	whole := errors.Is(seen.err, io.EOF)
	switch {
	case !whole && !errors.Is(seen.err, errTooMuch):
		return fmt.Errorf("the page is cut off: %s", explain(seen.err))
	case !seen.found:
		return fmt.Errorf("the page, %s, does not contain %q", excerpt(seen.start), p.match.expect)
	case seen.hash != nil && !whole:
		return errTooMuch
	case seen.hash != nil && !bytes.Equal(seen.hash.Sum(nil), p.digest):
		return fmt.Errorf("the page has another digest: %x", seen.hash.Sum(nil))
	}
	return nil
}

// bodyScanner is a reader that searches for a text, keeps the first bytes, and
// hashes the data.
type bodyScanner struct {
	r      io.Reader
	err    error // how it ended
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
