package image

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

const (
	// mySQLVersion is the version that [MySQL] installs.
	mySQLVersion = "8.4.2"
	// mySQLPrefix is where the hosts have it.
	mySQLPrefix = "/opt/mysql"
)

// mySQLFiles give the server the layout of Oracle's rpm: its account, unit, option file and paths.
//
//go:embed mysql
var mySQLFiles embed.FS

// MySQL returns a directory that adds MySQL to a tree as a layer of an overlay, since Debian has no package of it.
// Do not write to it. The first call installs conda-forge's build into the cache; it needs micromamba and a network.
// The hosts also need the files of [ConfigureMySQL].
func MySQL(ctx context.Context) (dir string, err error) {
	return cached(ctx, "mysql-"+mySQLVersion, installMySQL)
}

// ConfigureMySQL writes the files that Oracle's rpm would install besides the programs, below a host's root.
func ConfigureMySQL(root string) error {
	files, err := fs.Sub(mySQLFiles, "mysql")
	if err != nil {
		return err
	}
	return os.CopyFS(root, files)
}

func installMySQL(ctx context.Context, dir string) error {
	if _, err := exec.LookPath("micromamba"); err != nil {
		return errors.New("install MySQL: Debian has no package of it, so the lab takes conda-forge's, and that needs micromamba: " +
			"install that single program as its manual says, into a directory of PATH such as /usr/local/bin")
	}
	fmt.Fprintf(os.Stderr, "installing MySQL %s from conda-forge, once\n", mySQLVersion)
	cmd := exec.CommandContext(ctx, "micromamba", "create", "--yes", "--quiet", "--always-copy",
		"--prefix", filepath.Join(dir, mySQLPrefix), "--relocate-prefix", mySQLPrefix,
		"--override-channels", "-c", "conda-forge", "mysql-server="+mySQLVersion, "mysql-client="+mySQLVersion)
	cmd.WaitDelay = 10 * time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("install MySQL %s: micromamba: %w (is conda-forge in reach?)\n%s", mySQLVersion, err, tail(out))
	}
	return nil
}
