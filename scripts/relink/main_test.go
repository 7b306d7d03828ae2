package main

import (
	"testing"
	"testing/fstest"
)

func TestRelink(t *testing.T) {
	installed := fstest.MapFS{"README.md": {}, "CHANGELOG.md": {}, "how-to/nfs.md": {}, "examples/web/haven.toml": {}}
	for _, c := range []struct{ page, text, want string }{
		{"README.md", "[NFS](how-to/nfs.md#locks)", "[NFS](how-to/nfs.md#locks)"},
		{"CHANGELOG.md", "[NFS](docs/how-to/nfs.md)", "[NFS](how-to/nfs.md)"},
		{"how-to/nfs.md", "[changes](../../CHANGELOG.md#removed)", "[changes](../CHANGELOG.md#removed)"},
		{"how-to/nfs.md", "[an example](../../etc/examples/web)", "[an example](../examples/web)"},
		{"examples/README.md", "[`[groups]`](../../docs/how-to/nfs.md)", "[`[groups]`](../how-to/nfs.md)"},
		{"how-to/nfs.md", "[a test](../../test/scenarios/nfs.txt)", "a test"},
		{"how-to/nfs.md", "[the repository's README](../../README.md)", "the repository's README"},
		{"how-to/nfs.md", "[a site](https://example.com/a) and [a section](#locks)", "[a site](https://example.com/a) and [a section](#locks)"},
	} {
		if got := relink(installed, c.page, c.text); got != c.want {
			t.Errorf("%s: %q becomes %q, want %q", c.page, c.text, got, c.want)
		}
	}
}
