package vm

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// frame is one message between the lab and the program in a machine: a kind, the
// number of the call it belongs to, and bytes.
//
//	lab      run  script                   answered by done
//	lab      put  JSON of putRequest, a zero byte, the content; answered by done
//	lab      kill                          ends the script of that call
//	machine  hello                         once, when it listens
//	machine  done JSON of result, a zero byte, the output
type frame struct {
	kind frameKind
	call uint32
	body []byte
}

type frameKind byte

const (
	frameRun   frameKind = 'r'
	framePut   frameKind = 'p'
	frameKill  frameKind = 'k'
	frameHello frameKind = 'h'
	frameDone  frameKind = 'd'
)

// maxFrame is far above any program or output that a lab carries.
const maxFrame = 512 << 20

type putRequest struct {
	Path string `json:"path"`
	Mode uint32 `json:"mode"`
}

type result struct {
	Code  int    `json:"code"`
	Error string `json:"error,omitempty"` // why the request failed
}

// pack joins a JSON header and a body with a zero byte, which JSON never contains.
func pack(head any, body []byte) ([]byte, error) {
	text, err := json.Marshal(head)
	if err != nil {
		return nil, err
	}
	return append(append(text, 0), body...), nil
}

// unpack reverses pack.
func unpack(b []byte, head any) ([]byte, error) {
	text, body, found := bytes.Cut(b, []byte{0})
	if !found {
		return nil, fmt.Errorf("a message of %d bytes has no head", len(b))
	}
	return body, json.Unmarshal(text, head)
}

// frameWriter writes frames without interleaving them. It is safe for concurrent use.
type frameWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (f *frameWriter) write(m frame) error {
	b := make([]byte, 0, 9+len(m.body))
	b = append(b, byte(m.kind))
	b = binary.BigEndian.AppendUint32(b, m.call)
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.body)))
	b = append(b, m.body...)
	f.mu.Lock()
	defer f.mu.Unlock()
	_, err := f.w.Write(b)
	return err
}

func readFrame(r io.Reader) (m frame, err error) {
	var head [9]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return m, err
	}
	m.kind = frameKind(head[0])
	m.call = binary.BigEndian.Uint32(head[1:5])
	n := binary.BigEndian.Uint32(head[5:])
	if n > maxFrame {
		return m, fmt.Errorf("a message of %d bytes: the channel is out of step", n)
	}
	m.body = make([]byte, n)
	_, err = io.ReadFull(r, m.body)
	return m, err
}
