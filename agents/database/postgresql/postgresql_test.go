package postgresql

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"haven/agents/database/internal/certificate"
	"haven/agents/database/internal/databasetest"
	"haven/internal/fileproxy"
	"haven/internal/process"
	"haven/test/support/machine"
)

var fixture = databasetest.Fixture{
	Dialect: Dialect,
	Install: func(t testing.TB, n *databasetest.Node) { install(t, n, true, true) },
	Write: func(ctx context.Context, n *databasetest.Node, row int) error {
		_, err := query(ctx, n, fmt.Sprintf("create table if not exists t (n int); insert into t values (%d)", row))
		return err
	},
	Read: func(ctx context.Context, n *databasetest.Node) (numbers []int, err error) {
		rows, err := query(ctx, n, "select n from t")
		for _, r := range rows {
			numbers = append(numbers, int(r.number(0)))
		}
		return numbers, err
	},
}

// login connects as an application would.
func login(ctx context.Context, n *databasetest.Node) (*session, error) {
	c, err := clientConfig(fmt.Sprintf("host=%s port=%d user=%s sslmode=disable", n.Address.Addr(), n.Address.Port(), n.Service.User))
	if err != nil {
		return nil, err
	}
	delete(c.RuntimeParams, "application_name")
	delete(c.RuntimeParams, "search_path")
	conn, err := pgconn.ConnectConfig(ctx, c)
	return &session{conn: conn}, err
}

func query(ctx context.Context, n *databasetest.Node, sql string) ([]row, error) {
	c, err := login(ctx, n)
	if err != nil {
		return nil, err
	}
	defer c.close()
	return c.rows(ctx, sql)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// install makes a server with the files of Debian, or else of postgresql.org's RPMs.
func install(t testing.TB, n *databasetest.Node, debian, withData bool) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if dir := os.Getenv("HAVEN_TEST_POSTGRESQL"); dir != "" { // the programs of another version
		found = []string{filepath.Join(dir, "postgres")}
	}
	found = append([]string{"postgres"}, found...)
	machine.Need(t, found[len(found)-1])
	postgres, err := exec.LookPath(found[len(found)-1])
	must(t, err)
	n.Service.User = "postgres"
	if me, err := user.Current(); err == nil && os.Geteuid() != 0 {
		n.Service.User = me.Username
	}
	unit, etc, data, programs := "postgresql@15-main", "etc/postgresql/15/main", "var/lib/postgresql/15/main", "usr/lib/postgresql/15/bin"
	if !debian {
		unit, etc, data, programs = "postgresql-15", "var/lib/pgsql/15/data", "var/lib/pgsql/15/data", "usr/pgsql-15/bin"
	}
	must(t, os.MkdirAll(filepath.Dir(n.Path(programs)), 0o755))
	must(t, os.Symlink(filepath.Dir(postgres), n.Path(programs)))
	n.MakeOwnedDir(filepath.Dir(data))
	must(t, os.Chmod(n.MakeOwnedDir(data), 0o700))
	if withData {
		out, err := n.Instance.Runner.Run(t.Context(), process.Command{Path: n.Path(programs + "/initdb"), User: n.Service.User,
			Args: []string{"--no-sync", "--wal-segsize=1", "--locale=C", "--auth=trust", n.Path(data)}})
		if err != nil || out.Exit != 0 {
			t.Fatal(err, out.All)
		}
		must(t, os.Remove(n.Path(data+"/postgresql.conf")))
	}
	conf := "listen_addresses = '*'\nshared_buffers = 4MB\nwal_log_hints = on\nwal_keep_size = 32MB\n"
	conf += "dynamic_shared_memory_type = mmap\n" // a server that is killed would leave its segments in /dev/shm
	pem, err := certificate.New(n.Peer.Node, nil)
	must(t, err)
	n.WriteFile("tls/server.pem", string(pem))
	must(t, os.Chmod(n.MakeOwnedDir("tls")+"/server.pem", 0o600))
	conf += fmt.Sprintf("ssl = on\nssl_cert_file = '%s'\nssl_key_file = '%[1]s'\n", n.Path("tls/server.pem"))
	if debian {
		conf += fmt.Sprintf("data_directory = '%s'\ninclude_dir = 'conf.d'\n", n.Path(data))
		n.WriteFile(etc+"/start.conf", "# a comment\nmanual\n")
		n.MakeOwnedDir(etc + "/conf.d")
	}
	n.WriteFile(etc+"/postgresql.conf", conf)
	n.WriteFile(etc+"/pg_ident.conf", "")
	n.WriteFile(etc+"/pg_hba.conf", "local all all peer\nhost all all 127.0.0.0/8 trust\n")
	n.Instance.Unit, n.Service.StopSignal = unit, syscall.SIGINT
	n.Service.Command = []string{postgres, "-D", n.MakeOwnedDir(etc), "-p", strconv.Itoa(int(n.Address.Port())),
		"-k", n.MakeOwnedDir("run"), "-h", n.Address.Addr().String()}
}

func TestMain(m *testing.M) {
	postmasterTimeout, sessionsTimeout, drainTimeout, stepTimeout = time.Minute, time.Minute, time.Minute, time.Minute // the machine may be busy
	failingArchiverGrace = 0
	fileproxy.Enable() // as in the daemon
	// The servers sync thousands of files, which takes most of the time on a disk.
	var shm syscall.Statfs_t
	if syscall.Statfs("/dev/shm", &shm) == nil && shm.Bavail*uint64(shm.Bsize) > 2<<30 {
		_ = os.Setenv("TMPDIR", "/dev/shm")
	}
	m.Run()
}

func TestConformance(t *testing.T) {
	t.Parallel()
	fixture.Conformance(t)
}
