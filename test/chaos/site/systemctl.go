package site

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

// SystemctlCommand is the first argument with which [Program] must call [Systemctl].
const SystemctlCommand = "systemctl"

const (
	systemctlSocket = "/root/systemctl"
	systemctlScript = `#!/bin/sh
[ "$1" != reload ] || exec haven configure reload
exec ` + Program + ` ` + SystemctlCommand + ` "$@"
`
)

// Systemctl stands in for systemctl on a machine. It knows only the daemon's unit, and passes each job to the site. As
// with systemd, a job goes on when its caller is killed.
func Systemctl(args []string) error {
	conn, err := net.Dial("unix", systemctlSocket)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := json.NewEncoder(conn).Encode(args); err != nil {
		return err
	}
	var failure string
	if err := json.NewDecoder(conn).Decode(&failure); err != nil || failure == "" {
		return err
	}
	return errors.New(failure)
}

// serveSystemctl runs the jobs of Systemctl until the machine is closed.
func (m *Machine) serveSystemctl() (err error) {
	m.systemctl, err = net.Listen("unix", m.Path(systemctlSocket))
	if err != nil {
		return err
	}
	go func() {
		for {
			conn, err := m.systemctl.Accept()
			if err != nil {
				return
			}
			go m.answerSystemctl(conn)
		}
	}()
	return nil
}

func (m *Machine) answerSystemctl(conn net.Conn) {
	defer conn.Close()
	var args []string
	if err := json.NewDecoder(conn).Decode(&args); err != nil || len(args) == 0 {
		return
	}
	failure := ""
	if err := m.runJob(args[0], slices.Contains(args, "--now")); err != nil {
		failure = err.Error()
	}
	_ = json.NewEncoder(conn).Encode(failure) // the caller may have been killed
}

func (m *Machine) runJob(verb string, now bool) error {
	boot := m.PID()
	m.job.Lock()
	defer m.job.Unlock()
	if m.PID() != boot {
		return errors.New("the machine has lost its power")
	}

	switch verb {
	case "enable", "disable":
		m.setEnabled(verb == "enable")
	case "start", "stop", "restart":
	default:
		return fmt.Errorf("this systemctl cannot %s", verb)
	}
	if verb == "stop" || verb == "restart" || verb == "disable" && now {
		if d := m.terminateDaemon(); d != nil {
			<-d.Done()
		}
	}
	if verb == "start" || verb == "restart" || verb == "enable" && now {
		return m.startAndAwaitDaemon()
	}
	return nil
}

// startAndAwaitDaemon returns when the daemon answers or has ended.
func (m *Machine) startAndAwaitDaemon() error {
	if err := m.StartDaemon(); err != nil {
		return err
	}
	pid := m.DaemonHostPID()
	for pid != 0 && m.DaemonHostPID() == pid {
		if _, err := m.Status(context.Background()); err == nil {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return errors.New("havend has ended")
}
