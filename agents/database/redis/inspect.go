package redis

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"haven/agents/database"
	"haven/agents/database/datadir"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
)

// Inspect implements database.Server.
func (s *server) Inspect(ctx context.Context) (result database.Inspection, err error) {
	conf, dir, err := s.locate()
	if err != nil {
		return result, err
	}
	result.Unfit = s.unfitSettings(conf)
	err = s.withClient(ctx, func(c *client, i info) error {
		product, version := i.product()
		result.Version = product + " " + version
		result.Validation = database.Validation{
			Key: result.Version + datadir.FilesKey(conf.files),
			Run: func(ctx context.Context) ([]problem.Problem, error) {
				return s.validateConf(ctx, conf, dir, product)
			},
		}

		readOnly, err := c.configGet("replica-read-only")
		if err != nil {
			return err
		}
		if readOnly == "no" && conf.get("replica-read-only") != "no" {
			result.Findings = append(result.Findings, problem.Problem{
				Code:  replication.LosesWrites,
				Cause: "replica-read-only is 'no' in the running server, so as a replica it accepts writes, which are later lost",
				Fix:   "run this command in the server: CONFIG SET replica-read-only yes",
			})
		}
		databases, err := c.configGet("databases")
		result.Settings = sharedSettings(i, databases)
		return err
	})
	return result, err
}

// product returns the server's name and full version. Valkey also claims a version of Redis.
func (i info) product() (name, version string) {
	if v := i["valkey_version"]; v != "" {
		return "Valkey", v
	}
	return "Redis", i["redis_version"]
}

func (c *client) configGet(name string) (string, error) {
	text, err := c.call("CONFIG", "GET", name)
	_, value, _ := strings.Cut(text, "\n")
	return value, err
}

// sharedSettings returns the settings that must agree between the servers.
func sharedSettings(i info, databases string) []replication.Setting {
	memory := i["maxmemory"]
	if memory == "0" {
		memory = "0 (unlimited)"
	}
	return []replication.Setting{
		{Name: "port", Value: i["tcp_port"]},
		{Name: "maxmemory-policy", Value: i["maxmemory_policy"]},
		{Name: "maxmemory", Value: memory, Rule: replication.AtLeast},
		{Name: "databases", Value: databases, Rule: replication.AtLeast},
	}
}

// Validate implements database.Validator.
func (s *server) Validate(ctx context.Context) ([]problem.Problem, error) {
	conf, dir, err := s.locate()
	if err != nil {
		return nil, err
	}
	product := "Redis"
	if strings.HasPrefix(s.Unit, "valkey") {
		product = "Valkey"
	}
	return s.validateConf(ctx, conf, dir, product)
}

// validateConf lets the server's program parse the file. It has no option for that, but quotes the first invalid line
// and exits. So it gets an invalid option, which comes last: if it quotes that, the file is valid.
func (s *server) validateConf(ctx context.Context, c *conf, dir, product string) ([]problem.Problem, error) {
	const sentinel = "haven-validation"
	program := cmp.Or(c.program, strings.ToLower(product)+"-server")
	if !filepath.IsAbs(program) {
		program = process.Find(program)
	}
	command := process.Command{
		Path: program,
		Args: []string{c.path, "--port", sentinel},
		Dir:  dir,
	}
	if command.Path == "" {
		return nil, diag.New("the server's program was not found")
	}
	if os.Geteuid() == 0 { // it opens the log file that the configuration names
		owner, err := user.LookupId(fmt.Sprint(c.serverUID(dir)))
		if err != nil {
			return nil, err
		}
		command.User = owner.Username
	}
	out, err := s.Runner.Run(ctx, command)
	if err != nil || out.Killed || strings.Contains(out.All, sentinel) {
		return nil, err
	}
	return []problem.Problem{{
		Code:     replication.Degrades,
		Headline: replication.ConfigurationError,
		Cause:    c.path + " has an error, so the server cannot start again",
		Output:   diag.Output(strings.TrimSpace(out.All)),
		Fix:      "correct " + c.path,
	}}, nil
}
