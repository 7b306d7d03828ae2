package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"haven/test/support/machine"
)

// TestImage runs a cluster from the container image.
func TestImage(t *testing.T) {
	dist := os.Getenv("HAVEN_TEST_DIST")
	if dist == "" {
		t.Skip("needs the output of make dist: run make -C test packages")
	}
	images, err := filepath.Glob(dist + "/haven-*-image-" + runtime.GOARCH + ".tar")
	if err != nil || len(images) == 0 {
		t.Fatalf("there is no image for %s in %s: %v", runtime.GOARCH, dist, err)
	}
	machine.Require(t, machine.Root)
	// skopeo reads archives with the library of podman, and checks every digest.
	for _, format := range []string{"oci-archive", "docker-archive"} {
		shell(t, "skopeo --insecure-policy copy -q "+format+":"+images[0]+" dir:"+t.TempDir())
	}
	script, err := filepath.Abs("testdata/image.sh")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child", "bash", script, images[0])
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
