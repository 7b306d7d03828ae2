package resp

import (
	"bufio"
	"io"
	"strings"
	"testing"
)

// A command is an array of strings, as an answer can be. So what Ask sends, it can read.
func FuzzAsk(f *testing.F) {
	for _, seed := range []string{"+OK\r\n", "-LOADING wait\r\n", "$-1\r\n", "*2\r\n*1\r\n:1\r\n$3\r\na\r\n\r\n", "$99999999999\r\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var sent strings.Builder
		if answer, _ := Do(bufio.NewReader(strings.NewReader(text)), &sent, "ECHO", text); len(answer) > len(text) {
			t.Errorf("the answer has grown to %q", answer)
		}
		if back, err := Do(bufio.NewReader(strings.NewReader(sent.String())), io.Discard); len(text) <= maxString && back != "ECHO\n"+text {
			t.Errorf("%q comes back as %q: %v", text, back, err)
		}
	})
}
