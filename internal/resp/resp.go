// Package resp is a client for RESP2, the protocol of Redis and Valkey
// (redis.io/docs/latest/develop/reference/protocol-spec).
package resp

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Do sends a command, whose words may hold any byte, and returns the answer as text. If the server
// refuses the command, the error is an Error. No line of the answer may be longer than r's buffer.
func Do(r *bufio.Reader, w io.Writer, words ...string) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(words))
	for _, word := range words {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return "", err
	}
	return read(r)
}

// Error is an error reply from the server.
type Error string

func (e Error) Error() string { return string(e) }

// maxValues limits the values in one answer, because each needs an allocation.
const maxValues = 10000

const maxString = 1 << 20

// read reads one answer as text: the elements of an array, and of arrays in it, on a line each.
func read(r *bufio.Reader) (string, error) {
	var text strings.Builder
	// An array only adds to the count of remaining values, so deep nesting needs no stack.
	for left, seen := 1, 0; left > 0; left-- {
		seen++
		if seen > maxValues {
			return "", fmt.Errorf("the answer has more than %d values", maxValues)
		}
		line, err := readLine(r)
		if err != nil {
			return "", err
		}
		if line == "" {
			return "", errors.New("an empty line is not a Redis reply")
		}
		value := line[1:]
		switch line[0] {
		case '+', ':':
		case '-':
			if seen == 1 {
				return "", Error(value)
			}
		case '$':
			value, err = readBulk(r, value)
			if err != nil {
				return "", err
			}
		case '*':
			n, err := strconv.Atoi(value)
			if err != nil || n < -1 || n > maxValues {
				return "", fmt.Errorf("%.60q is not an array length", value)
			}
			left += max(n, 0)
			continue
		default:
			return "", fmt.Errorf("%.60q is not a Redis reply", line)
		}
		if text.Len() > 0 {
			text.WriteByte('\n')
		}
		text.WriteString(value)
	}
	return text.String(), nil
}

// readBulk reads a string of a given length, up to maxString. It allocates as
// data arrives, not by the announced length.
func readBulk(r *bufio.Reader, length string) (string, error) {
	n, err := strconv.Atoi(length)
	switch {
	case err != nil || n < -1:
		return "", fmt.Errorf("%.60q is not a string length", length)
	case n == -1:
		return "", nil
	case n > maxString:
		return "", errors.New("a string has more than 1 MiB")
	}

	var b strings.Builder
	if _, err := io.CopyN(&b, r, int64(n)); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return "", err
	}

	end, err := readLine(r)
	if err != nil {
		return "", err
	}
	if end != "" {
		return "", errors.New("a string is longer than its length")
	}
	return b.String(), nil
}

func readLine(r *bufio.Reader) (string, error) {
	line, err := r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		err = errors.New("a line is too long")
	}
	return strings.TrimRight(string(line), "\r\n"), err
}
