package filecompare

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/nodefile"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/readiness/internal/servicefiles"
)

// MethodCopyFiles has the node fetch a group's files.
const MethodCopyFiles peers.Method[control.FilesRequest, control.FilesCopy] = peers.NameCopyFiles

// CopyFiles passes an operator's request to the nodes whose files would change.
func (s *Service) CopyFiles(ctx context.Context, r control.FilesRequest) ([]control.FilesCopy, error) {
	cluster, _ := s.opts.Published.Config()
	g, err := s.find(cluster, r.Group, r.From)
	if err != nil {
		return nil, control.NotFound("%v", err)
	}
	copies := []control.FilesCopy{}
	for _, node := range g.Nodes {
		if node != r.From && (r.Plans == nil || r.Plans[node] != "") {
			copies = append(copies, control.FilesCopy{Node: node})
		}
	}
	var wg sync.WaitGroup
	for i := range copies {
		wg.Go(func() {
			if err := s.copyOn(ctx, r, &copies[i]); err != nil {
				copies[i].Error = process.Printable(err.Error())
			}
		})
	}
	wg.Wait()
	return copies, nil
}

// copyOn has result.Node handle a request.
func (s *Service) copyOn(ctx context.Context, r control.FilesRequest, result *control.FilesCopy) (err error) {
	for _, name := range []string{r.From, result.Node} {
		if n, _ := s.opts.Published.Status().FindNode(name); !n.IsPresent() {
			return fmt.Errorf("%s is not online: repeat the command when it is", name)
		}
	}
	if result.Node == s.opts.Node {
		*result, err = s.copyHere(ctx, r)
		return err
	}
	copied, err := s.call(ctx, result.Node, MethodCopyFiles, r)
	if err == nil {
		*result = copied
	}
	return err
}

// HandleCopy handles MethodCopyFiles.
func (s *Service) HandleCopy(ctx context.Context, r peers.Request[control.FilesRequest]) (control.FilesCopy, error) {
	return s.copyHere(ctx, r.Arg)
}

// copyHere fetches the files from another node. It writes them only if the plan is still the confirmed one.
func (s *Service) copyHere(ctx context.Context, r control.FilesRequest) (control.FilesCopy, error) {
	result := control.FilesCopy{Node: s.opts.Node}
	if !s.copying.TryLock() {
		return result, errors.New("another copy is in progress")
	}
	defer s.copying.Unlock()
	plan, err := s.plan(ctx, r.Group, r.From)
	if err != nil {
		return result, err
	}
	result.Plan = fingerprint(plan.Differences)
	for _, d := range plan.Remaining {
		result.Steps = append(result.Steps, process.Printable(d.Step(s.opts.Node, r.From)))
	}
	for _, name := range plan.ToReview {
		step := fmt.Sprintf("check %s on %s: a line copied from %s contains the name, address or number of a node", name, s.opts.Node, r.From)
		result.Steps = append(result.Steps, process.Printable(step))
	}
	if r.Plans == nil {
		result.Diff = plan.Diff(s.opts.Node, r.From)
		result.OnlyPublic = true
		return result, nil
	}
	if r.Plans[s.opts.Node] != result.Plan {
		return result, errors.New("the files have changed since the diff was shown: repeat the command")
	}

	result.Backup, err = s.backUp(plan)
	if err != nil {
		return result, fmt.Errorf("cannot keep the previous files: %w", err)
	}
	if err := plan.Apply(); err != nil {
		return result, err
	}
	var paths []string
	for _, d := range plan.Differences {
		paths = append(paths, d.Path)
	}
	result.Outdated = s.opts.Replaced(r.Group, paths)
	s.opts.Log.Info("copied a group's files to this node", "group", r.Group, "from", r.From, "by", r.By,
		"files", len(plan.Differences), "previous", result.Backup)
	s.opts.Record(api.Notice{
		Timestamp: time.Now().UnixMilli(), Level: api.LevelInfo, Kind: api.NoticeConfiguration, Node: s.opts.Node, Group: r.Group, By: r.By,
		Text: fmt.Sprintf("copied the files of %s from %s to %s; the previous ones are in %s", r.Group, r.From, s.opts.Node, result.Backup),
	})
	select {
	case s.copied <- struct{}{}:
	default:
	}
	return result, nil
}

func (s *Service) plan(ctx context.Context, group, from string) (*servicefiles.Plan, error) {
	cluster, _ := s.opts.Published.Config()
	_, err := s.find(cluster, group, s.opts.Node, from)
	if err != nil {
		return nil, err
	}
	set, hasFiles := servicefiles.Of(cluster)[group]
	if !hasFiles {
		return nil, fmt.Errorf(`group %s has no files: list them in its table, as files = ["/etc/shop"]`, group)
	}
	usage := s.usageOf(group, set, machineOf(cluster)).ForPeer()
	ask := func(q query) (answer, error) {
		q.Set = fingerprint(set)
		q.Usage = usage
		answers, err := s.call(ctx, from, MethodFiles, map[string]query{group: q})
		a, ok := answers[group]
		switch {
		case err != nil:
			return a, err
		case !ok:
			return a, errors.New(from + " has a different configuration: repeat the command")
		case a.Failure != nil:
			return a, a.Failure
		}
		return a, nil
	}
	there, err := ask(query{Fresh: true})
	if err != nil {
		return nil, err
	}
	here := s.scanner.rescan(ctx, scanKey{s.opts.Node, group}, scanOrder{Set: set, Node: s.opts.Node, Used: &there.Used})
	if here.Failure != nil {
		return nil, here.Failure
	}
	set = set.With(there.Used, s.opts.Node)
	return set.Plan(here.Manifest, there.Manifest, func(names []string) (servicefiles.Contents, error) {
		a, err := ask(query{Known: fingerprint(there.inventory), Read: names})
		return a.Contents, err
	})
}

// backUp archives the files that a plan replaces, and returns the archive's path. The archive is in the state
// directory, where no service looks for its configuration.
func (s *Service) backUp(plan *servicefiles.Plan) (string, error) {
	archive, err := plan.Backup()
	if err != nil {
		return "", err
	}
	name := filepath.Join(s.opts.StateDir, "previous-files", time.Now().UTC().Format("20060102-150405.000")+".tar")
	return name, nodefile.Durable(name).WithDir(0o700).Write(archive)
}
