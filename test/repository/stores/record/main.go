// Command record plays decisions.txt of package stores with the given programs, and writes the state directories that
// their daemons leave into a folder of samples. It needs root, and runs at the top of the repository.
//
//	record [-programs DIR] FOLDER
package main

import (
	"context"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

const (
	scenarioFile = "test/repository/stores/decisions.txt"
	unitFile     = "etc/systemd/havend.service"
)

// The scenario leaves an archive of each stage on each of these hosts.
var (
	hosts  = []string{"n1", "w1"}
	stages = []string{"log", "snapshot"}
)

func main() {
	programs := flag.String("programs", "bin", "the directory with havend and haven")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: record [-programs DIR] FOLDER")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	err := record(ctx, *programs, flag.Arg(0))
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "record:", err)
		os.Exit(1)
	}
}

func record(ctx context.Context, programDir, folder string) (err error) {
	s, err := scenario.Load(scenarioFile)
	if err != nil {
		return err
	}
	programs, err := scenario.ReadPrograms(filepath.Join(programDir, "havend"), filepath.Join(programDir, "haven"), unitFile)
	if err != nil {
		return err
	}
	lab, err := nspawn.Open(ctx, s.Topology)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lab.Close()) }()

	player := &scenario.Player{Programs: programs, Out: os.Stdout, MaxFailures: 1}
	if err := player.Play(ctx, s, lab); err != nil {
		return err
	}
	return saveArchives(ctx, lab, folder)
}

// saveArchives writes the archives into the folder, as HOST-STAGE.tar.gz.
func saveArchives(ctx context.Context, lab scenario.Lab, folder string) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	for _, name := range hosts {
		host, err := lab.Host(name)
		if err != nil {
			return err
		}
		for _, stage := range stages {
			archive, err := fetch(ctx, host, "/root/"+stage+".tar.gz")
			if err != nil {
				return fmt.Errorf("fetch the archive %q from %s: %w", stage, name, err)
			}
			if err := os.WriteFile(filepath.Join(folder, name+"-"+stage+".tar.gz"), archive, 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}

// fetch returns the content of a host's file.
func fetch(ctx context.Context, host scenario.Host, path string) ([]byte, error) {
	out, code, err := host.Run(ctx, "base64 "+path)
	if err != nil {
		return nil, err
	}
	if code != 0 {
		return nil, fmt.Errorf("exit code %d: %s", code, out)
	}
	return base64.StdEncoding.DecodeString(out)
}
