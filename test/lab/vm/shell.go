package vm

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// shellCommand is the argument that makes Main a terminal on a machine.
const shellCommand = "vm-shell"

// attachConsole connects this terminal with a machine's console. Ctrl-] ends it.
func attachConsole(socket string) error {
	conn, err := net.DialTimeout("unix", socket, 2*time.Second)
	if err != nil {
		return fmt.Errorf("reach the machine's console (is it on, and not in use?): %w", err)
	}
	defer conn.Close()

	if old, err := unix.IoctlGetTermios(0, unix.TCGETS); err == nil {
		raw := *old
		raw.Iflag &^= unix.BRKINT | unix.ICRNL | unix.INPCK | unix.ISTRIP | unix.IXON
		raw.Lflag &^= unix.ECHO | unix.ICANON | unix.IEXTEN | unix.ISIG
		raw.Oflag &^= unix.OPOST
		raw.Cc[unix.VMIN] = 1
		raw.Cc[unix.VTIME] = 0
		if err := unix.IoctlSetTermios(0, unix.TCSETS, &raw); err != nil {
			return fmt.Errorf("set the terminal: %w", err)
		}
		defer func() { _ = unix.IoctlSetTermios(0, unix.TCSETS, old) }()
	}

	fmt.Fprint(os.Stderr, "Ctrl-] leaves\r\n")
	if _, err := conn.Write([]byte("\n")); err != nil { // the machine starts a shell with the first line
		return err
	}
	ended := make(chan struct{}, 2)
	go func() {
		_, _ = io.Copy(os.Stdout, conn)
		ended <- struct{}{}
	}()
	go func() {
		forwardInput(conn)
		ended <- struct{}{}
	}()
	<-ended
	return nil
}

// forwardInput copies the standard input to the console until Ctrl-] or an error.
func forwardInput(console io.Writer) {
	const escape = 0x1d // Ctrl-]
	buffer := make([]byte, 256)
	for {
		n, err := os.Stdin.Read(buffer)
		if err != nil || slices.Contains(buffer[:n], escape) {
			return
		}
		if _, err := console.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// consoleShell starts a shell on a terminal of the machine after a key press.
// The lab's side sends one when it connects.
func consoleShell(device string) {
	for {
		// The exit of a shell hangs the terminal up, so each one opens it again.
		tty, err := os.OpenFile(device, os.O_RDWR|unix.O_NOCTTY, 0)
		if err != nil {
			return // a machine without one
		}
		if _, err := tty.Read(make([]byte, 1)); err != nil {
			return
		}
		cmd := exec.Command("/bin/bash", "-l")
		cmd.Dir = "/root"
		cmd.Env = environment
		cmd.Stdin = tty
		cmd.Stdout = tty
		cmd.Stderr = tty
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
		_ = cmd.Run()
		tty.Close()
	}
}
