package vm

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"time"
)

// monitor sends commands to QEMU over QMP (QEMU documentation,
// interop/qmp-spec).
type monitor struct {
	mu         sync.Mutex
	conn       net.Conn
	in         *bufio.Reader
	negotiated bool // capabilities have been negotiated
}

// monitorTimeout is how long QEMU may take for a command.
const monitorTimeout = 20 * time.Second

func newMonitor(conn net.Conn) *monitor { return &monitor{conn: conn, in: bufio.NewReader(conn)} }

// arguments are those of a command, by name.
type arguments map[string]any

func (m *monitor) command(name string, args arguments) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.conn.SetDeadline(time.Now().Add(monitorTimeout)); err != nil {
		return err
	}
	if !m.negotiated {
		if err := m.execute("qmp_capabilities", nil); err != nil {
			return err
		}
		m.negotiated = true
	}
	return m.execute(name, args)
}

// execute sends a command and reads its result, skipping greetings and events.
func (m *monitor) execute(name string, args arguments) error {
	request := struct {
		Execute   string    `json:"execute"`
		Arguments arguments `json:"arguments,omitempty"`
	}{name, args}
	if err := json.NewEncoder(m.conn).Encode(request); err != nil {
		return err
	}
	for {
		line, err := m.in.ReadBytes('\n')
		if err != nil {
			return err
		}
		var answer struct {
			Return *json.RawMessage `json:"return"`
			Error  *struct {
				Desc string `json:"desc"`
			} `json:"error"`
		}
		if err := json.Unmarshal(line, &answer); err != nil {
			return fmt.Errorf("read QEMU's answer: %w", err)
		}
		switch {
		case answer.Error != nil:
			return fmt.Errorf("QEMU says: %s", answer.Error.Desc)
		case answer.Return != nil:
			return nil
		}
	}
}
