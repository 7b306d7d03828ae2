package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"

	"haven/test/bench/nfsincident"
	"haven/test/bench/published"
)

// The rows and columns of the table for NFS. keepalived has no column, because it does not manage storage.
var (
	nfsIncidents = []string{nfsincident.HungStandby, nfsincident.HungOwner, nfsincident.LostPath}
	nfsSetups    = []setup{single, pacemaker, haven}
)

const (
	nfsProgram = "bin/chaos-nfs"
	// nfsExitTime lets that program save its logs after an interrupt.
	nfsExitTime = 3 * time.Minute
)

// chooseNFS returns the keys of the cells whose incident and setup match.
func chooseNFS(incidentPattern, setupPattern *regexp.Regexp) (keys []string) {
	for _, incident := range nfsIncidents {
		for _, s := range nfsSetups {
			if incidentPattern.MatchString(incident) && setupPattern.MatchString(s.name) {
				keys = append(keys, nfsincident.Key(s.name, incident))
			}
		}
	}
	return keys
}

// playNFS has the cells measured in the kernel lab, and prints their table.
func playNFS(ctx context.Context, keys []string) error {
	reader, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	defer reader.Close()

	cmd := exec.CommandContext(ctx, nfsProgram, "-incidents", "/dev/fd/3", "-only", strings.Join(keys, "|"),
		"-deadtime", *deadtime, "-logs", "bin/incidents-logs")
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{writer}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = nfsExitTime
	err = cmd.Start()
	writer.Close()
	if err != nil {
		return fmt.Errorf("start %s, which make -C test bench-incidents builds: %w", nfsProgram, err)
	}

	measured := results{}
	receiveErr := measured.receiveNFS(reader)
	err = cmd.Wait()
	if err != nil {
		err = fmt.Errorf("%s has not measured every cell, as its output above explains: %w", nfsProgram, err)
	}
	fmt.Print("\n" + measured.nfsTable())
	return errors.Join(receiveErr, err)
}

// receiveNFS adds results until the input ends. With -write it publishes each at once, because each takes minutes.
func (r results) receiveNFS(input io.Reader) error {
	decoder := json.NewDecoder(input)
	for decoder.More() {
		var result nfsincident.Result
		if err := decoder.Decode(&result); err != nil {
			return fmt.Errorf("read a result of %s: %w", nfsProgram, err)
		}
		r.add(result.Incident, result.Setup, outcome{
			Lost:          ticks(result.Lost.Round(tick) / tick),
			NeedsOperator: result.NeedsOperator,
			SawErrors:     result.SawErrors,
			Deadtime:      result.Deadtime,
		})
		if !*write {
			continue
		}
		if err := publish(r); err != nil {
			return err
		}
	}
	return nil
}

// nfsTable returns the results for NFS in Markdown.
func (r results) nfsTable() string {
	var b strings.Builder
	b.WriteString("| seconds without service, on emulated machines |")
	for _, s := range nfsSetups {
		fmt.Fprintf(&b, " %s |", s.title)
	}
	b.WriteString("\n|---|" + strings.Repeat("--:|", len(nfsSetups)) + "\n")
	for _, incident := range nfsIncidents {
		fmt.Fprintf(&b, "| `%s` |", incident)
		for _, s := range nfsSetups {
			fmt.Fprintf(&b, " %s |", r[incident].nfsCell(s))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func (r row) nfsCell(s setup) string {
	o, measured := r[s.name]
	if !measured {
		return published.NotMeasured
	}
	text := o.String()
	if o.SawErrors {
		text += ", **errors**"
	} else {
		text += ", no error"
	}
	if o.Deadtime != "" {
		text += fmt.Sprintf(" (`deadtime = %q`)", o.Deadtime)
	}
	return text
}
