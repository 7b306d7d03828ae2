package database

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"haven/internal/atomicfile"
	"haven/internal/diag"
)

// A bookmark's file has the server's text on its first line, and then a line such as "format 1". The number comes last,
// where the versions that write none do not read. A file without a number has format 1.
const (
	bookmarkFileFormat = 1
	formatLine         = "\nformat "
)

// errNewerBookmark means that the server cannot be checked against its bookmark.
var errNewerBookmark = diag.New("a newer Haven has written its bookmark")

// readBookmark returns the bookmark in a file, or "" if there is none. Its only error is errNewerBookmark.
func readBookmark(file string) (string, error) {
	content, _ := os.ReadFile(file) // a missing file means no bookmark
	bookmark, number, _ := strings.Cut(string(content), formatLine)
	number, _, _ = strings.Cut(number, "\n")
	if format, _ := strconv.Atoi(number); format > bookmarkFileFormat {
		return "", diag.Errorf("%w in format %d, so a restore would go unnoticed; install that version again, or delete %s if the data has not been restored",
			errNewerBookmark, format, diag.Own(file))
	}
	return bookmark, nil
}

func writeBookmark(file, bookmark string) error {
	return atomicfile.Write(file, fmt.Appendf(nil, "%s%s%d\n", bookmark, formatLine, bookmarkFileFormat), 0o600)
}
