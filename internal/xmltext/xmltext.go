// Package xmltext reads XML in the encoding that it was saved in.
package xmltext

import (
	"bytes"
	"encoding/xml"
	"io"

	"golang.org/x/net/html/charset"

	"haven/internal/usertext"
)

// NewDecoder returns a decoder that follows the document's declared encoding. A byte order mark takes precedence
// (RFC 7303), because editors and shells change the encoding without changing the declaration.
func NewDecoder(document []byte) *xml.Decoder {
	text := usertext.Decode(document)
	decoder := xml.NewDecoder(bytes.NewReader(text))
	decoder.CharsetReader = charset.NewReaderLabel
	if hadMark := !bytes.Equal(text, document); hadMark {
		decoder.CharsetReader = func(_ string, decoded io.Reader) (io.Reader, error) { return decoded, nil }
	}
	return decoder
}
