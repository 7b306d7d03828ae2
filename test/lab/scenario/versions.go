package scenario

import (
	"fmt"
	"path/filepath"
	"regexp"
)

var versionNumber = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

func readFrom(r *reader) {
	version := r.word("a version such as 0.6.0")
	if !versionNumber.MatchString(version) {
		r.fail(version, version+" is not a released version of Haven", "such as 0.6.0")
	}
	r.scenario.From = version
}

func readDowngrade(r *reader) action {
	if r.scenario.From == "" {
		r.fail("downgrade", "there is no version to go back to", "a line such as: from 0.6.0")
	}
	return hostStep{verb: "downgrade", hosts: r.members(r.word("a host"))}
}

// firstPrograms returns the programs with which the members of a scenario begin.
func (p *Player) firstPrograms(s *Scenario) (Programs, error) {
	if s.From == "" {
		return p.Programs, nil
	}
	dir := filepath.Join(p.Repository, "bin", "v"+s.From)
	released := Programs{Unit: p.Programs.Unit}
	if err := released.read(filepath.Join(dir, "havend"), filepath.Join(dir, "haven")); err != nil {
		return Programs{}, fmt.Errorf("read the programs of Haven %s (make -C test releases): %w", s.From, err)
	}
	return released, nil
}
