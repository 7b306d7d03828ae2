package drbd

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"haven/internal/diag"
	"haven/internal/process"
)

const (
	// refusalMaxAge is how long drbdadm's refusal of the configuration is remembered. Its cause may have been a
	// shortage of system resources, and not the files.
	refusalMaxAge = time.Minute
	maxFiles      = 1000
	maxFileSize   = 4 << 20
	maxDumpSize   = 16 << 20
)

var errNoRunner = diag.New("drbdadm cannot be run here")

// lastDump is drbdadm's latest answer, for all Kernels of this process. With DRBD 8 every status needs the
// configuration, and neither an idle node nor a move should start a program for that.
var lastDump = struct {
	busy        chan struct{} // a lock whose wait can be cancelled
	fingerprint string
	taken       time.Time
	conf        *Conf
	refusal     error
}{busy: make(chan struct{}, 1)}

// refusalError says that drbdadm rejects the configuration. drbdadm then refuses every command.
type refusalError struct{ output diag.Output }

func (e *refusalError) Error() string { return e.Message().String() }

var errorPosition = regexp.MustCompile(`^([\w./-]+:\d+):`)

// Message keeps drbdadm's words apart, because they may quote the shared secret.
func (e *refusalError) Message() diag.Message {
	cause := "drbdadm rejects its configuration"
	if match := errorPosition.FindStringSubmatch(string(e.output)); match != nil {
		cause += " at " + match[1]
	}
	return diag.Message{Cause: cause, Output: e.output}
}

// Conf returns the configuration as drbdadm understands it. It runs drbdadm only if a file, the host name or the kernel
// module has changed. The result is shared, and must not be modified. The result is nil after an error, which wraps
// os.ErrNotExist if there is no /etc/drbd.conf.
func (k *Kernel) Conf(ctx context.Context) (*Conf, error) {
	fingerprint, err := k.fingerprint()
	if err != nil {
		return nil, diag.Errorf("read drbd.conf: %w", err)
	}
	select {
	case lastDump.busy <- struct{}{}:
		defer func() { <-lastDump.busy }()
	case <-ctx.Done():
		return nil, diag.Errorf("wait for drbdadm dump: %w", context.Cause(ctx))
	}
	expired := lastDump.refusal != nil && time.Since(lastDump.taken) > refusalMaxAge
	if lastDump.fingerprint == fingerprint && !expired {
		return lastDump.conf, lastDump.refusal
	}

	conf, err := k.dump(ctx)
	if err == nil || isRefusal(err) {
		lastDump.fingerprint = fingerprint
		lastDump.taken = time.Now()
		lastDump.conf = conf
		lastDump.refusal = err
	}
	return conf, err
}

func isRefusal(err error) bool {
	var refusal *refusalError
	return errors.As(err, &refusal)
}

// dump asks drbdadm for the configuration, which drbdadm prints without touching a disk. With --dry-run, drbdadm copies
// the section common into each resource. It also accepts that this node's address is missing, as it does when calling a
// handler.
func (k *Kernel) dump(ctx context.Context) (*Conf, error) {
	if k.Runner == nil {
		return nil, errNoRunner
	}
	path, err := k.findProgram("drbdadm")
	if err != nil {
		return nil, err
	}
	// A few dozen resources would exceed the limit of process.Output.
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, diag.Errorf("drbdadm dump: %w", err)
	}
	defer reader.Close()
	stop := context.AfterFunc(ctx, func() { reader.Close() })
	defer stop()
	var text []byte
	read := make(chan error, 1)
	go func() {
		var err error
		text, err = readDump(reader)
		read <- err
	}()

	out, err := k.Runner.Run(ctx, process.Command{Path: path, Args: []string{"--dry-run", "dump"}, StdoutFile: writer})
	writer.Close()
	if err == nil {
		err = <-read
	}
	switch {
	case err != nil:
		return nil, diag.Errorf("drbdadm dump: %w", err)
	case out.Killed:
		return nil, diag.Errorf("drbdadm dump was killed (exit code %d)", out.Exit)
	case out.Exit != 0:
		return nil, &refusalError{output: out.Tail()}
	}
	return parseDump(string(text)), nil
}

// readDump reads to the end, so that drbdadm does not block, but keeps no more than maxDumpSize bytes.
func readDump(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxDumpSize))
	if err != nil {
		return nil, err
	}
	rest, err := io.Copy(io.Discard, r)
	if rest > 0 {
		return nil, diag.New("its output is longer than 16 MiB")
	}
	return text, err
}

// dumpHeading matches the two comments that drbdadm prints before each resource.
var dumpHeading = regexp.MustCompile(`(?m)^# resource "?(.+?)"? on .*: (not )?ignored.*\n# defined at (.+):(\d+)$`)

// parseDump reads the output of drbdadm dump.
func parseDump(text string) *Conf {
	c := parseConf(text)
	for _, heading := range dumpHeading.FindAllStringSubmatch(text, -1) {
		i := slices.IndexFunc(c.Resources, func(r ConfResource) bool { return r.Name == heading[1] })
		if i < 0 {
			continue
		}
		r := &c.Resources[i]
		r.ignored = heading[2] == ""
		r.File = heading[3]
		r.Line, _ = strconv.Atoi(heading[4]) // only for messages
	}
	return c
}

// fingerprint returns a value that changes whenever drbdadm's answer may.
func (k *Kernel) fingerprint() (string, error) {
	main := k.path("/etc/drbd.conf")
	if _, err := os.Stat(main); err != nil {
		return "", err
	}
	hash := sha256.New()
	version, _, _ := k.version()
	fmt.Fprintln(hash, version, k.hostname())
	if program, err := k.findProgram("drbdadm"); err == nil {
		if info, err := os.Stat(k.path(program)); err == nil {
			fmt.Fprintln(hash, info.ModTime())
		}
	}

	files, _ := filepath.Glob(k.path("/etc/drbd-[0-9]*.conf")) // drbdadm prefers a file for its version
	files = append(files, main)
	for i := 0; i < min(len(files), maxFiles); i++ {
		fmt.Fprintln(hash, files[i])
		info, err := os.Stat(files[i])
		if err != nil || !info.Mode().IsRegular() || info.Size() > maxFileSize {
			continue // for drbdadm to judge
		}
		text, err := os.ReadFile(files[i])
		if errors.Is(err, os.ErrPermission) {
			return "", err // drbdadm would fail for this user, but not for the kernel
		}
		fmt.Fprintln(hash, info.ModTime(), string(text))
		for _, included := range k.includedFiles(files[i], string(text)) {
			if !slices.Contains(files, included) {
				files = append(files, included)
			}
		}
	}
	return string(hash.Sum(nil)), nil
}

// includedFiles returns the existing files to which the text of a file refers.
func (k *Kernel) includedFiles(file, text string) []string {
	var files []string
	tokens := tokenize(text)
	for i := 1; i < len(tokens); i++ {
		if !tokens[i-1].is("include") && !tokens[i-1].is("template-file") {
			continue
		}
		pattern := filepath.Join(filepath.Dir(file), tokens[i].text)
		if filepath.IsAbs(tokens[i].text) {
			pattern = k.path(tokens[i].text)
		}
		matches, _ := filepath.Glob(pattern) // a malformed pattern matches nothing
		files = append(files, matches...)
	}
	return files
}
