package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"haven/agents/database"
	"haven/agents/database/internal/datadir"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/problem"
)

// A syntax error or an unknown name in any file makes the server ignore a whole reload (PostgreSQL,
// "pg_file_settings"). Haven needs a reload to stop replication, to promote, and to release commits. The files are the
// administrator's, so Haven reports such a line, and changes no role until the line is corrected.

// fileEntry is a row of pg_file_settings.
type fileEntry struct {
	file        string // empty if the error is not in a line
	line        int
	name, value string
	applied     bool
	err         string
}

type fileEntries []fileEntry

// fileEntries makes the server parse its files. That also updates pg_settings.pending_restart in this session.
func (c *session) fileEntries(ctx context.Context) (entries fileEntries, err error) {
	rows, err := c.rows(ctx, "select sourcefile, sourceline, lower(name), setting, applied, error from pg_file_settings order by seqno")
	for _, r := range rows {
		entries = append(entries, fileEntry{file: r[0], line: int(r.number(1)), name: r[2], value: r[3], applied: r.isTrue(4), err: r[5]})
	}
	return entries, err
}

// blockers returns the errors for which the server ignores a reload.
func (entries fileEntries) blockers() fileEntries {
	if slices.ContainsFunc(entries, func(e fileEntry) bool { return e.applied }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e fileEntry) bool { return e.err == "" })
}

func (e fileEntry) place() string {
	if e.file == "" {
		return "a configuration file"
	}
	return fmt.Sprintf("line %d of %s", e.line, e.file)
}

func (e fileEntry) message() diag.Output {
	return diag.Output(strings.TrimPrefix(e.name+": "+e.err, ": "))
}

func (e fileEntry) fix() string { return "correct " + e.place() + ", then reload PostgreSQL" }

// checkReload returns an error that names the first line for which the server would ignore a reload.
func (c *session) checkReload(ctx context.Context) error {
	entries, err := c.fileEntries(ctx)
	blockers := entries.blockers()
	if err != nil || len(blockers) == 0 {
		return err
	}
	e := blockers[0]
	return diag.Errorf("PostgreSQL cannot reload its settings because of an error in %s: %v", diag.Own(e.place()), errors.New(string(e.message())))
}

// part identifies an error in the entry: by its setting if the line could be parsed, since lines move.
func (e fileEntry) part() string { return e.file + ":" + cmp.Or(e.name, strconv.Itoa(e.line)) }

// findings reports the errors in postgresql.conf and the related files.
func (entries fileEntries) findings(running runningSettings) (findings []problem.Problem) {
	blockers := entries.blockers()
	for _, e := range blockers {
		findings = append(findings, problem.Problem{
			Code:     replication.BreaksFailover,
			Part:     e.part(),
			Headline: replication.ConfigurationError,
			Cause:    e.place() + " has an error, so PostgreSQL cannot start, reload its settings or change its role",
			Output:   e.message(),
			Fix:      e.fix(),
		})
	}

	for _, e := range entries {
		// A valid change that needs a restart counts as an error too, and so may a name from another database.
		now, known := running[e.name]
		invalidValue := e.err != "" && len(blockers) == 0 && known && !now.pendingRestart && e.value != now.value
		if invalidValue {
			findings = append(findings, problem.Problem{
				Code:     replication.Degrades,
				Part:     "invalid/" + e.name,
				Headline: replication.ConfigurationError,
				Cause:    fmt.Sprintf("%s has an invalid value for %s, so PostgreSQL cannot start", e.place(), e.name),
				Fix:      e.fix(),
			})
		}
	}
	return findings
}

// authenticationFile is pg_hba.conf or pg_ident.conf.
type authenticationFile struct {
	setting, view, parsed, consequence string
	since                              int // the first major version with the view
}

var (
	hbaRules      = authenticationFile{"hba_file", "pg_hba_file_rules", "type", "PostgreSQL ignores changes to it, and cannot start", 10}
	identMappings = authenticationFile{"ident_file", "pg_ident_file_mappings", "map_name", "its mappings are lost at the next start", 15}
)

// inspectAuthentication reports the errors in these files. The server keeps its earlier rules if a file has an error.
func (c *session) inspectAuthentication(ctx context.Context, running runningSettings,
	files ...authenticationFile) (findings []problem.Problem, err error) {
	for _, file := range files {
		if running.major() < file.since {
			continue
		}
		path := running[file.setting].value
		// A line that has been parsed has only a warning. The column file_name exists from version 16 on.
		rows, err := c.rows(ctx, fmt.Sprintf(`select to_jsonb(r)->>'file_name', line_number, error from %s r
			where error is not null and %s is null order by 1, 2 limit 1`, file.view, file.parsed))
		refusal, refused := errors.AsType[*pgconn.PgError](err)
		switch {
		case refused && (refusal.Code == undefinedFile || refusal.Code == insufficientPrivilege):
			findings = append(findings, problem.Problem{
				Code:     replication.Degrades,
				Part:     file.setting,
				Headline: replication.ConfigurationError,
				Cause:    fmt.Sprintf("%s cannot be read, so %s", path, file.consequence),
				Output:   diag.Output(refusal.Message),
				Fix:      "restore " + path + ", and make it readable for " + c.owner.Name,
			})
		case err != nil:
			return nil, err
		case len(rows) > 0:
			e := fileEntry{file: cmp.Or(rows[0][0], path), line: int(rows[0].number(1)), err: rows[0][2]}
			findings = append(findings, problem.Problem{
				Code:     replication.Degrades,
				Part:     e.part(),
				Headline: replication.ConfigurationError,
				Cause:    fmt.Sprintf("%s has an error, so %s", e.place(), file.consequence),
				Output:   e.message(),
				Fix:      e.fix(),
			})
		}
	}
	return findings, nil
}

// pg_file_settings accepts any name of a library or a certificate. That the file is missing shows only when the server
// loads the file, which may be months later.

// inspectTLSFiles reports the TLS files without which the next start would fail.
func inspectTLSFiles(ctx context.Context, c *session) (findings []problem.Problem, err error) {
	if !c.settings.On("ssl") {
		return nil, nil
	}
	files := []struct{ name, byDefault string }{
		{"ssl_cert_file", "server.crt"}, {"ssl_key_file", "server.key"}, {"ssl_ca_file", ""}, {"ssl_crl_file", ""},
	}
	for _, file := range files {
		path := cmp.Or(c.settings[file.name].Value, file.byDefault)
		if path == "" {
			continue
		}
		found, err := c.canReadAny(ctx, path)
		if err != nil {
			return findings, err
		}
		if !found {
			path = datadir.AbsPath(c.data, path)
			findings = append(findings, problem.Problem{
				Code:  replication.Degrades,
				Part:  file.name,
				Cause: fmt.Sprintf("the %s %s is missing or unreadable, so PostgreSQL cannot start", file.name, path),
				Fix: fmt.Sprintf("make %s readable for %s, or correct %s in %s",
					path, c.owner.Name, file.name, cmp.Or(c.settings[file.name].File, c.config)),
			})
		}
	}
	return findings, nil
}

// inspectLibraries reports the libraries that the server would fail to preload.
func inspectLibraries(ctx context.Context, c *session) (findings []problem.Problem, err error) {
	searchPath := cmp.Or(c.settings["dynamic_library_path"].Value, "$libdir")
	lists := []struct{ name, searchPath, consequence string }{
		{"shared_preload_libraries", searchPath, "PostgreSQL cannot start"},
		{"session_preload_libraries", searchPath, "clients cannot log in"},
		{"local_preload_libraries", "$libdir/plugins", "clients cannot log in"},
	}
	for _, list := range lists {
		for _, library := range splitLibraries(c.settings[list.name].Value) {
			found, err := c.hasLibrary(ctx, library, list.searchPath)
			if err != nil {
				return findings, err
			}
			if !found {
				findings = append(findings, problem.Problem{
					Code:  replication.Degrades,
					Part:  list.name + "/" + library,
					Cause: fmt.Sprintf("the library %q in %s is not installed, so %s", library, list.name, list.consequence),
					Fix:   fmt.Sprintf("install it, or correct %s in %s", list.name, c.settings[list.name].File),
				})
			}
		}
	}
	return findings, nil
}

var listElement = database.LazyRegexp(`"([^"]*)"|([^,\s][^,]*)`)

// splitLibraries splits a list at the commas outside double quotes.
func splitLibraries(list string) (names []string) {
	for _, m := range listElement().FindAllStringSubmatch(list, -1) {
		if name := m[1] + strings.TrimSpace(m[2]); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// hasLibrary looks for a library as the server does (PostgreSQL, "Dynamic Loading").
func (c *session) hasLibrary(ctx context.Context, name, searchPath string) (bool, error) {
	libDir, err := c.row(ctx, "select setting from pg_config where name = 'PKGLIBDIR'")
	if err != nil {
		return false, err
	}
	places := []string{name}
	if !strings.Contains(name, "/") {
		for _, dir := range filepath.SplitList(searchPath) {
			places = append(places, dir+"/"+name)
		}
	}
	var paths []string
	for _, place := range places {
		path := strings.Replace(place, "$libdir", libDir[0], 1)
		paths = append(paths, path+".so", path)
	}
	return c.canReadAny(ctx, paths...)
}

// canReadAny reports whether the server can open one of these files. Only the server can tell: the server has other
// groups than the daemon, and may have other mounts. A path may be relative to the data directory.
func (c *session) canReadAny(ctx context.Context, paths ...string) (bool, error) {
	for _, path := range paths {
		found, err := c.queryBool(ctx, "pg_read_binary_file("+quoteLiteral(path)+", 0, 0, true) is not null")
		if hasCode(err, insufficientPrivilege) || hasCode(err, wrongObjectType) {
			continue
		}
		if found || err != nil {
			return found, err
		}
	}
	return false, nil
}
