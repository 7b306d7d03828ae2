package instances

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"haven/agents/systemd"
	"haven/config"
	"haven/internal/nodefile"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/problem"
)

var outdated = problem.Declare("instance-outdated", problem.Kind{
	Meaning: "`haven files copy` has replaced files on a node, and a service that runs on all nodes has not been reloaded or " +
		"restarted there since. After a failover, clients would get the old configuration or the old certificate.",
	Advice: "Run `haven resource restart --reload SERVICE`. Haven also notices `systemctl reload` and `systemctl restart`. " +
		"A change of the unit or of its environment needs a restart.",
	EndangersFailover: true,
})

// watchInterval is the time between two looks at the instances that are outdated.
const watchInterval = 2 * time.Second

// replacement says which files Haven has replaced under an instance. The zero value means none.
type replacement struct {
	At    time.Duration `json:"at"` // when the last file was replaced, on CLOCK_MONOTONIC
	Paths []string      `json:"paths"`
}

// needsRestart reports whether one of the files is read only at a start.
func (r replacement) needsRestart(i systemd.Instance) bool {
	return slices.ContainsFunc(r.Paths, func(name string) bool {
		return slices.ContainsFunc(i.Definition, func(part string) bool { return config.IsWithin(name, part) })
	})
}

// isRead reports whether an instance has the new files, or will have them when it starts.
func (r replacement) isRead(i systemd.Instance) bool {
	startsAnew := i.Stopped || i.Started > r.At
	if r.needsRestart(i) {
		return startsAnew && !i.DefinitionUnread
	}
	return startsAnew || i.Reloaded > r.At
}

// FilesReplaced notes that files of a group have just been replaced on this node, and returns the group's services that run
// on all nodes. Each of them counts as outdated, because Haven does not know which service reads which file.
func (s *Supervisor) FilesReplaced(group string, paths []string) (services []string) {
	cluster, _ := s.opts.Published.Config()
	g, _ := cluster.Group(group)
	if len(g.Everywhere) == 0 || len(paths) == 0 {
		return nil
	}
	s.replacedMu.Lock()
	defer s.replacedMu.Unlock()
	for _, service := range g.Everywhere {
		all := slices.Sorted(slices.Values(slices.Concat(s.replaced[service].Paths, paths)))
		s.replaced[service] = replacement{At: s.opts.Now(), Paths: slices.Compact(all)}
	}
	s.save()
	s.report()
	return g.Everywhere
}

func (s *Supervisor) replacementOf(service string) replacement {
	s.replacedMu.Lock()
	defer s.replacedMu.Unlock()
	return s.replaced[service]
}

// Watch reports the outdated instances until ctx ends.
func (s *Supervisor) Watch(ctx context.Context) {
	for {
		s.forgetRead(ctx)
		if process.Tick(ctx, watchInterval) != nil {
			return
		}
	}
}

// forgetRead forgets the replacements that their instances have read, and reports the others.
func (s *Supervisor) forgetRead(ctx context.Context) {
	s.replacedMu.Lock()
	read := maps.Clone(s.replaced)
	s.replacedMu.Unlock()
	if len(read) == 0 {
		return
	}
	cluster, _ := s.opts.Published.Config()
	maps.DeleteFunc(read, func(name string, r replacement) bool {
		service, _ := cluster.ServiceCheck(name)
		if service.Everywhere == "" {
			return false // the service no longer runs on all nodes
		}
		i, err := s.instanceOf(ctx, service)
		return err != nil || !r.isRead(i)
	})

	s.replacedMu.Lock()
	defer s.replacedMu.Unlock()
	// Files may have been replaced again while systemd was being asked.
	maps.DeleteFunc(s.replaced, func(name string, r replacement) bool { return read[name].At == r.At })
	if len(read) > 0 {
		s.save()
	}
	s.report()
}

// report publishes a problem for each group of each outdated instance. The caller holds replacedMu.
func (s *Supervisor) report() {
	cluster, _ := s.opts.Published.Config()
	var found []problem.Problem
	for _, service := range slices.Sorted(maps.Keys(s.replaced)) {
		for _, g := range s.groupsWith(cluster, service) {
			found = append(found, problem.Problem{
				Code:  outdated,
				Group: g.Name, Node: s.opts.Node, Part: service,
				Level:    problem.Warn,
				Headline: service + " on " + s.opts.Node + " still runs with files that have been replaced",
				Impact:   "the clients of " + g.Name + " get the old configuration or certificate from " + s.opts.Node,
				Fix:      "haven resource restart --reload " + phrase.Shell(service),
			})
		}
	}
	s.opts.Report(found...)
}

// replacedFile is the content of the file that keeps the replacements. They end with the boot, as the instances do.
type replacedFile struct {
	Boot     string                 `json:"boot"`
	Services map[string]replacement `json:"services"`
}

func (s *Supervisor) file() nodefile.File {
	return nodefile.Volatile(filepath.Join(s.opts.RunDir, "replaced-files.json"))
}

// load returns what an earlier daemon has saved since the boot.
func (s *Supervisor) load() map[string]replacement {
	f, err := s.file().ReadJSON[replacedFile]()
	if err != nil && !errors.Is(err, nodefile.ErrAbsent) {
		s.opts.Log.Warn("cannot read which services run with replaced files, so the status does not show them", "error", err)
	}
	if f.Boot != s.opts.Boot || f.Services == nil {
		return map[string]replacement{}
	}
	return f.Services
}

// save writes the replacements. The caller holds replacedMu.
func (s *Supervisor) save() {
	if err := s.file().WriteJSON(replacedFile{Boot: s.opts.Boot, Services: s.replaced}); err != nil {
		s.opts.Log.Warn("cannot save which services run with replaced files: this is forgotten if havend restarts", "error", err)
	}
}
