package database

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"haven/internal/diag"
	"haven/internal/nodefile"
)

// A bookmark's file has the server's text on its first line, and then a line such as "format 1". The number comes after
// the text, where the versions that write none do not read. A file without a number has format 1. A line such as
// "confirmed 4711" may follow, which version 0.6.0 ignores.
const (
	bookmarkFileFormat = 1
	formatLine         = "\nformat "
	confirmedLine      = "confirmed %d\n"
)

// bookmark is what a node remembers of its server's history.
type bookmark struct {
	point string // the result of Server.Bookmark, which may be ""
	// confirmed is the offset up to which a replica in sync had applied the writes while this server was the primary, or 0.
	confirmed uint64
}

// errNewerBookmark means that the server cannot be checked against its bookmark.
var errNewerBookmark = diag.New("a newer Haven has written its bookmark")

// parseBookmark returns the bookmark in the content of a file, which may be "". Its only error is errNewerBookmark.
func parseBookmark(file, content string) (bookmark, error) {
	point, rest, _ := strings.Cut(content, formatLine)
	number, rest, _ := strings.Cut(rest, "\n")
	if format, _ := strconv.Atoi(number); format > bookmarkFileFormat {
		return bookmark{}, diag.Errorf("%w in format %d, so a restore would go unnoticed; "+
			"install that version again, or delete %s if the data has not been restored", errNewerBookmark, format, diag.Own(file))
	}
	b := bookmark{point: point}
	_, _ = fmt.Sscanf(rest, confirmedLine, &b.confirmed) // the line is optional
	return b, nil
}

func formatBookmark(b bookmark) string {
	content := fmt.Sprintf("%s%s%d\n", b.point, formatLine, bookmarkFileFormat)
	if b.confirmed > 0 {
		content += fmt.Sprintf(confirmedLine, b.confirmed)
	}
	return content
}

func (d *database) bookmarkFile() nodefile.File { return d.durableFile("bookmark") }

// readBookmark returns the bookmark, which is zero if there is none.
//
// A damaged bookmark is dropped with a warning. A blackout can leave one on every node that runs version 0.6.0, and to
// count that as a restore would leave the database without a primary. A file that only cannot be read now is kept.
func (d *database) readBookmark() (bookmark, error) {
	content, err := d.bookmark.Read()
	if err == nil || errors.Is(err, nodefile.ErrAbsent) {
		d.bookmarkFailed.Store(false)
		return parseBookmark(d.bookmarkFile().Path(), string(content))
	}
	if !d.bookmarkFailed.Swap(true) {
		d.log.Warn("cannot read the bookmark of the server's history, so a restore goes unnoticed; "+
			"Haven replaces an empty file; after any other error, make the file readable or delete it; "+
			"if you have restored the data, run haven database copy on each replica", "error", err)
	}
	if errors.Is(err, nodefile.ErrDamaged) {
		return bookmark{}, d.bookmark.Remove()
	}
	return bookmark{}, err
}
