package doctor

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
	"haven/config"
	"haven/config/redact"
	"haven/internal/diag"
	"haven/internal/version"
)

// commandFiles are the files of a report that hold the output of a command.
var commandFiles = []struct {
	name, what string
	command    []string
}{
	{"history.txt", "cluster events and operator commands", []string{"history"}},
	{"links.txt", "the network paths between the nodes", []string{"link"}},
	{"checks.txt", "the health checks that groups need", []string{"check"}},
	{"haven.toml", "the active configuration", []string{"configure", "show"}},
	{"difference.txt", "differences between this node's file and the active configuration", []string{"configure", "diff"}},
	{"directors.txt", "virtual services and their real servers", []string{"ipvs", "status"}},
	{"metrics.txt", "the metrics of this node", []string{"metrics"}},
}

// summaryRecords is the number of history records in the summary.
const summaryRecords = 50

// reportFile is one file of a report.
type reportFile struct {
	Name string `json:"name"`
	What string `json:"what"`
	Size int    `json:"size"` // bytes
	text string
}

// RunFunc executes a haven command line and returns its exit code.
type RunFunc func(ctx context.Context, env *cli.Env, args []string) int

// ReportCommand returns haven report. It calls run for the commands whose output goes into the archive.
func ReportCommand(env *cli.Env, run RunFunc) *cobra.Command {
	return &cobra.Command{
		Use:     "report [FILE]",
		Short:   "Collect diagnostics for a bug report, with secrets removed",
		Long:    reportHelp,
		Example: "  haven report",
		Args:    cli.RangeArgs(0, 1, "expected at most one file name"),
		RunE: func(cmd *cobra.Command, names []string) error {
			at := env.Now()
			name := "haven-report-" + at.In(env.Zone).Format("20060102-150405")
			path := name + ".tar.gz"
			if len(names) == 1 {
				path = names[0]
			}

			parts, err := collectFiles(cmd.Context(), env, run)
			if err != nil {
				return err
			}
			if !env.JSON {
				var rows [][]string
				for _, p := range parts {
					rows = append(rows, []string{"  " + p.Name, fmt.Sprintf("%d KiB", (p.Size+1023)/1024), p.What})
				}
				env.Printf("The report contains these files:\n")
				env.PrintTable(rows...)
			}
			if err := writeArchive(path, name, parts, at); err != nil {
				return cli.Errorf(api.CodeError, "failed to write the report: %v", err)
			}
			if env.JSON {
				env.PrintJSON(struct {
					File  string       `json:"file"`
					Parts []reportFile `json:"parts"`
				}{path, parts})
				return nil
			}
			env.Printf("Secrets are replaced by REMOVED. Review the report before sharing it: tar xzf %s, then read the files in %s\n%[1]s\n",
				path, name)
			return nil
		},
	}
}

// collectFiles collects the files, without their secrets. As on the status page, all that other programs have printed is
// left out, because no pattern could find the rows of a database in it.
func collectFiles(ctx context.Context, env *cli.Env, run RunFunc) ([]reportFile, error) {
	all, localOnly, err := diagnose(ctx, env, true)
	if err != nil {
		return nil, err
	}
	all = diag.Hide(all)
	redactText := redactor(ctx, env)
	var parts []reportFile
	add := func(name, what, text string) {
		text = redactText(text)
		if strings.TrimSpace(text) != "" {
			parts = append(parts, reportFile{Name: name, What: what, Size: len(text), text: text})
		}
	}

	findings := capture(env, func(env *cli.Env) { printDiagnoses(env, all, localOnly) })
	status := outputOf(ctx, env, run, "status", "--why")
	history := outputOf(ctx, env, run, "history", fmt.Sprintf("--limit=%d", summaryRecords))
	summary := fmt.Sprintf("haven %s, %s\n\n== haven status --why\n%s\n== haven doctor\n%s\n== haven history --limit %d\n%s",
		version.Full(), env.Now().Format("2006-01-02 15:04:05 -0700"),
		status, findings, summaryRecords, history)
	add("summary.txt", "status, findings of haven doctor, recent history: read this first", summary)
	for _, t := range commandFiles {
		if !localOnly {
			add(t.name, t.what, outputOf(ctx, env, run, t.command...))
		}
	}

	for _, e := range all {
		files := withoutLoggedOutput(e.Files)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			add(cmp.Or(e.Node, "machine")+"/"+name, "", files[name])
		}
	}
	return parts, nil
}

// outputOf runs a haven command and returns its output, including errors.
func outputOf(ctx context.Context, env *cli.Env, run RunFunc, args ...string) string {
	return capture(env, func(env *cli.Env) { run(ctx, env, append([]string{"--socket", env.Socket}, args...)) })
}

// capture returns what do prints, as plain text and without the output of other programs.
func capture(env *cli.Env, do func(*cli.Env)) string {
	var b bytes.Buffer
	inner := *env
	inner.Out = &b
	inner.Err = &b
	inner.Terminal = false
	inner.Color = false
	inner.JSON = false
	inner.HidesOutput = true
	do(&inner)
	return b.String()
}

// redactor returns a function that removes the secrets of the known configurations, and the arguments of their programs.
func redactor(ctx context.Context, env *cli.Env) func(string) string {
	builtIn := standard.New(standard.Options{})
	isScript := func(r config.Resource) bool {
		return builtIn.Native(r.Agent) == nil && !strings.HasPrefix(r.Agent, "ocf:") // an OCF agent names its secrets
	}
	var passwords, arguments []func(string) string
	for _, c := range knownConfigurations(ctx, env) {
		passwords = append(passwords, redact.Redactor(c))
		arguments = append(arguments, redact.Arguments(c, isScript))
	}
	// The arguments come last, because one of them may be the word by which a password is recognized.
	if len(passwords) == 0 {
		passwords = append(passwords, redact.Text) // which is a part of each Redactor
	}
	steps := slices.Concat(passwords, arguments)
	return func(text string) string {
		for _, step := range steps {
			text = step(text)
		}
		return text
	}
}

// knownConfigurations returns the daemon's configuration and that of the local file, as far as they can be read.
func knownConfigurations(ctx context.Context, env *cli.Env) (known []*config.Cluster) {
	got, err := env.Dial().Configuration(ctx)
	if err != nil {
		if r, _ := (&configure.Source{File: env.Instance.Config()}).Read(); r != nil {
			known = append(known, &r.Loaded.Cluster)
		}
		return known
	}
	known = append(known, &got.Active)
	if got.File != nil {
		known = append(known, got.File)
	}
	return known
}

// writeArchive writes the parts below dir into a tar.gz file. It never overwrites a file, and removes
// an incomplete one.
func writeArchive(path, dir string, parts []reportFile, at time.Time) (err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: choose another file name", path)
	}
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, f.Close())
		if err != nil {
			os.Remove(path)
		}
	}()
	z := gzip.NewWriter(f)
	t := tar.NewWriter(z)
	for _, p := range parts {
		h := &tar.Header{Name: dir + "/" + p.Name, Mode: 0o600, Size: int64(len(p.text)), ModTime: at}
		if err := t.WriteHeader(h); err != nil {
			return err
		}
		if _, err := io.WriteString(t, p.text); err != nil {
			return err
		}
	}
	return errors.Join(t.Close(), z.Close())
}
