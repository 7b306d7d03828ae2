package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// serviceName is the name under which this program is the service of a group:
//
//	life-service DIR GROUP PORT
//
// It answers HTTP with the name of its machine. It locks DIR/GROUP.lock, which is the same file on
// every machine. If the lock is taken, the group has two owners, and it writes that to DIR/twice.
const serviceName = "life-service"

// conflictFile is where a second owner reports itself.
const conflictFile = "twice"

// nameFile has the machine's name in the lab, whatever its host name is.
const nameFile = "/root/name"

// serve returns only on an error.
func serve(args []string) error {
	if len(args) != 3 {
		return errors.New("usage: " + serviceName + " DIR GROUP PORT")
	}
	dir := args[0]
	group := args[1]
	port := args[2]
	name, err := os.ReadFile(nameFile)
	if err != nil {
		return err
	}

	path := filepath.Join(dir, group+".lock")
	lock, err := syscall.Open(path, syscall.O_CREAT|syscall.O_RDWR, 0o644) // held until the process ends
	if err != nil {
		return err
	}
	if err := syscall.Flock(lock, syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		holder, _ := os.ReadFile(path)
		text := fmt.Sprintf("the service of %s has started on %s while it ran on %s", group, name, holder)
		return errors.Join(errors.New(text), os.WriteFile(filepath.Join(dir, conflictFile), []byte(text), 0o644))
	}
	if err := os.WriteFile(path, name, 0o644); err != nil {
		return err
	}

	answer := func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(name) }
	server := http.Server{Addr: ":" + port, Handler: http.HandlerFunc(answer), ReadHeaderTimeout: time.Minute}
	return server.ListenAndServe()
}
