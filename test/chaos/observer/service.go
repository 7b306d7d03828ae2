package observer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"haven/test/chaos/site"
)

// ServiceCommand is the first argument with which [site.Program] must call [Serve].
const ServiceCommand = "service"

// CommandLine returns the command that runs a service in the foreground. It answers HTTP on that port.
func CommandLine(service string, port uint16) string {
	return fmt.Sprintf("%s %s %s %d", site.Program, ServiceCommand, service, port)
}

// socketFile is where the services report, in the shared directory.
const socketFile = "services"

// hello is the first message from a service's process to the observer.
type hello struct {
	Service    string
	Node       string
	PID        int    // on its node
	LockHolder string // the machine that held the lock, if this is a second owner
}

// Serve is the process of a service, until SIGTERM. Its arguments are a name, and optionally a port on which it answers
// HTTP with the name of its machine. The kernel releases its lock and its connection to the observer when it dies.
func Serve(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: " + ServiceCommand + " NAME [PORT]")
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	node, err := os.ReadFile(site.NameFile)
	if err != nil {
		return err
	}
	h := hello{Service: args[0], Node: string(node), PID: os.Getpid()}
	h.LockHolder, err = lock(h.Service, node)
	if err != nil {
		return err
	}

	conn, err := net.Dial("unix", filepath.Join(site.SharedDir, socketFile))
	if err != nil {
		return err
	}
	if err := report(conn, h); err != nil {
		return err
	}
	if len(args) > 1 {
		listener, err := net.Listen("tcp", ":"+args[1])
		if err != nil {
			return err
		}
		answer := func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(node) }
		server := http.Server{Handler: http.HandlerFunc(answer), ReadHeaderTimeout: time.Minute}
		go func() { _ = server.Serve(listener) }() // the client notices if it ends
	}
	if err := os.WriteFile("/run/"+h.Service+".pid", []byte(strconv.Itoa(h.PID)+"\n"), 0o644); err != nil {
		return err
	}
	fmt.Println("ready")
	os.Stdout.Close()

	<-stop
	return report(conn, "stop")
}

// lock takes the lock of a service for the rest of the process. If another process has it, lock returns the name of its
// machine, and goes on waiting in the background.
func lock(service string, node []byte) (holder string, err error) {
	path := filepath.Join(site.SharedDir, service+".lock")
	file, err := syscall.Open(path, syscall.O_CREAT|syscall.O_RDWR, 0o644)
	if err != nil {
		return "", err
	}
	err = syscall.Flock(file, syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		go func() { _ = syscall.Flock(file, syscall.LOCK_EX) }()
		name, err := os.ReadFile(path)
		return cmp.Or(string(name), "another machine"), err
	}
	if err != nil {
		return "", err
	}
	return "", os.WriteFile(path, node, 0o644)
}

// report sends a message, and waits until the observer has recorded it.
func report(conn net.Conn, message any) error {
	if err := json.NewEncoder(conn).Encode(message); err != nil {
		return err
	}
	_, err := io.ReadFull(conn, make([]byte, 1))
	return err
}
