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
	nfsProgram     = "bin/chaos-nfs"
	nfsResultsFile = "test/bench/incidents/nfs.json"
	// nfsExitTime lets that program save its logs after an interrupt.
	nfsExitTime = 3 * time.Minute
)

// nfsOutcome is an nfsincident.Result as it is published.
type nfsOutcome struct {
	Lost          ticks  `json:"lost"`
	NeedsOperator bool   `json:"needs_operator,omitempty"`
	SawErrors     bool   `json:"saw_errors,omitempty"`
	Deadtime      string `json:"deadtime,omitempty"`
}

// nfsResults has the outcomes by the name of the incident, and then by that of the setup.
type nfsResults map[string]map[string]nfsOutcome

func (r nfsResults) add(result nfsincident.Result) {
	if r[result.Incident] == nil {
		r[result.Incident] = map[string]nfsOutcome{}
	}
	r[result.Incident][result.Setup] = nfsOutcome{
		Lost:          ticks(result.Lost.Round(tick) / tick),
		NeedsOperator: result.NeedsOperator,
		SawErrors:     result.SawErrors,
		Deadtime:      result.Deadtime,
	}
}

// chooseNFS returns the keys of the cells whose incident and setup match. An empty pattern for the incidents chooses
// none, because they need another lab and take long.
func chooseNFS(incidentPattern, setupPattern *regexp.Regexp) (keys []string) {
	if incidentPattern.String() == "" {
		return nil
	}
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

	measured := nfsResults{}
	receiveErr := measured.receive(reader)
	err = cmd.Wait()
	if err != nil {
		err = fmt.Errorf("%s has not measured every cell, as its output above explains: %w", nfsProgram, err)
	}
	fmt.Print("\n" + measured.table())
	return errors.Join(receiveErr, err)
}

// receive adds results until the input ends. With -write it publishes each at once, because each takes minutes.
func (r nfsResults) receive(input io.Reader) error {
	decoder := json.NewDecoder(input)
	for decoder.More() {
		var result nfsincident.Result
		if err := decoder.Decode(&result); err != nil {
			return fmt.Errorf("read a result of %s: %w", nfsProgram, err)
		}
		r.add(result)
		if !*write {
			continue
		}
		if err := publishNFS(result); err != nil {
			return err
		}
	}
	return nil
}

// publishNFS replaces one published cell.
func publishNFS(result nfsincident.Result) error {
	all, err := published.Read[nfsResults](nfsResultsFile)
	if err != nil {
		return err
	}
	all.add(result)
	return published.Write(nfsResultsFile, all, all.tables())
}

func (r nfsResults) tables() published.Tables {
	return published.Tables{writeCommand + " ONLY=nfs": r.table()}
}

// table returns the results in Markdown.
func (r nfsResults) table() string {
	header := []string{"seconds without service, on emulated machines"}
	for _, s := range nfsSetups {
		header = append(header, s.title)
	}
	table := tableHeader(header...)
	for _, incident := range nfsIncidents {
		cells := []string{"`" + incident + "`"}
		for _, s := range nfsSetups {
			cells = append(cells, r.cell(incident, s))
		}
		table += tableRow(cells...)
	}
	return table
}

func (r nfsResults) cell(incident string, s setup) string {
	o, measured := r[incident][s.name]
	if !measured {
		return published.NotMeasured
	}
	text := o.Lost.String()
	if o.NeedsOperator {
		text += stillDownMark
	}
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
