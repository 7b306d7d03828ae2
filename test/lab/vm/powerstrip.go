package vm

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netns"

	"haven/test/lab/scenario"
)

// StripPort is where the lab's power strip listens, on the first address of
// each link: 10.77.1.1:9100. A client sends "off HOST", "on HOST" or "status
// HOST" and gets one line back: "on", "off", or "error" and why. Fence agents
// reach it over the machine's own links.
const StripPort = 9100

// fenceStrip is an agent for it, which nodes and witnesses have as
// /usr/sbin/fence_strip. It needs socat.
//
//go:embed fence_strip
var fenceStrip []byte

func (l *Lab) putFenceStrip(ctx context.Context) error {
	for _, m := range l.machines {
		if m.client {
			continue
		}
		if err := m.Put(ctx, "/usr/sbin/fence_strip", fenceStrip, 0o755); err != nil {
			return err
		}
	}
	return nil
}

// stripTimeout limits one connection to the power strip.
const stripTimeout = 10 * time.Second

func (l *Lab) openStrip() error {
	for link := 1; link <= l.topology.Links; link++ {
		address := fmt.Sprintf("%s:%d", scenario.Prefix(link).Addr().Next(), StripPort)
		var listener net.Listener
		err := inThread(func() (err error) {
			if err := netns.Set(l.network.ns); err != nil {
				return err
			}
			listener, err = net.Listen("tcp4", address)
			return err
		})
		if err != nil {
			return fmt.Errorf("open the power strip: %w", err)
		}
		l.strip = append(l.strip, listener)
		go func() {
			for {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				go l.serveStrip(conn)
			}
		}()
	}
	return nil
}

func (l *Lab) serveStrip(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(stripTimeout))
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		return
	}
	answer, err := l.switchPower(strings.Fields(line))
	if err != nil {
		answer = "error " + err.Error()
	}
	fmt.Fprintln(conn, answer)
}

// switchPower executes a request to the strip. "on" does not wait for the boot.
func (l *Lab) switchPower(words []string) (string, error) {
	if len(words) != 2 {
		return "", fmt.Errorf("want a verb and a host, got %q", words)
	}
	i := slices.IndexFunc(l.machines, func(m *Machine) bool { return m.name == words[1] })
	if i < 0 {
		return "", fmt.Errorf("there is no host %s", words[1])
	}
	m := l.machines[i]
	switch words[0] {
	case "off":
		if err := m.PowerCut(); err != nil {
			return "", err
		}
		l.options.Log("the power strip has switched %s off", m.name)
	case "on":
		l.pendingBoots.Go(func() {
			if err := m.PowerOn(l.ctx); err != nil && l.ctx.Err() == nil {
				l.options.Log("%s does not boot: %v", m.name, err)
			}
		})
		return "on", nil
	case "status":
	default:
		return "", fmt.Errorf("unknown verb %s", words[0])
	}
	if _, err := m.currentProcess(); err != nil {
		return "off", nil
	}
	return "on", nil
}
