package lab

import (
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// echoPort is where the nodes' echo service listens: RFC 862.
const echoPort = 7

// StartEcho starts a service on the node that answers Probe on every address
// the node has at the time.
func (n *Node) StartEcho() (*Process, error) {
	p, err := n.Start(Command{Name: "echo", Path: "/proc/self/exe", Env: []string{roleVariable + "=" + roleEcho}})
	if err != nil {
		return nil, err
	}
	return p, Eventually(10*time.Second, func() error {
		if !p.Running() {
			return fmt.Errorf("the echo service of %s ended: see %s", n.spec.Name, p.Log)
		}
		text, err := os.ReadFile(p.Log)
		if err == nil && len(text) == 0 {
			err = fmt.Errorf("the echo service of %s is not ready", n.spec.Name)
		}
		return err
	})
}

// runEcho returns each datagram with the node's name appended, from the address it
// was sent to.
func runEcho() int {
	host, err := os.Hostname()
	if err != nil {
		fmt.Println(err)
		return 1
	}
	makeProcessRealtime()
	failed := make(chan error, 2)
	go func() { failed <- echo4(host) }()
	go func() { failed <- echo6(host) }()
	fmt.Println(<-failed)
	return 1
}

func echo4(host string) error {
	c, err := net.ListenPacket("udp4", fmt.Sprintf("0.0.0.0:%d", echoPort))
	if err != nil {
		return err
	}
	p := ipv4.NewPacketConn(c)
	if err := p.SetControlMessage(ipv4.FlagDst, true); err != nil {
		return err
	}
	fmt.Println("ready")
	buffer := make([]byte, 512)
	for {
		n, control, from, err := p.ReadFrom(buffer)
		if err != nil {
			return err
		}
		if control != nil {
			_, _ = p.WriteTo(append(buffer[:n:n], host...), &ipv4.ControlMessage{Src: control.Dst}, from)
		}
	}
}

func echo6(host string) error {
	c, err := net.ListenPacket("udp6", fmt.Sprintf("[::]:%d", echoPort))
	if err != nil {
		return err
	}
	p := ipv6.NewPacketConn(c)
	if err := p.SetControlMessage(ipv6.FlagDst, true); err != nil {
		return err
	}
	buffer := make([]byte, 512)
	for {
		n, control, from, err := p.ReadFrom(buffer)
		if err != nil {
			return err
		}
		if control != nil {
			_, _ = p.WriteTo(append(buffer[:n:n], host...), &ipv6.ControlMessage{Src: control.Dst}, from)
		}
	}
}
