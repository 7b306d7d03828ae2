package datadir

import "haven/internal/diag"

// maxIncludes limits the files and directories that make up a server's settings.
const maxIncludes = 1000

// Includes limits the reading of a server's settings. A limit on the depth is not enough, because a few files that
// include their own directory are read billions of times within it. The zero value is ready to use.
type Includes struct {
	count, size int
	exceeded    error
}

// Err returns the error of Count or ReadFile, once a limit has been exceeded.
func (in *Includes) Err() error { return in.exceeded }

// Count counts a file or a directory, and fails if there are too many.
func (in *Includes) Count(path string) error {
	in.count++
	if in.exceeded == nil && in.count > maxIncludes {
		in.exceeded = diag.Errorf("more than %d files and directories are included, up to %s; check whether they include each other",
			maxIncludes, path)
	}
	return in.exceeded
}

// ReadFile counts a file and reads it, like the function ReadFile. The limit on the size applies to all files together.
func (in *Includes) ReadFile(path string) ([]byte, error) {
	if err := in.Count(path); err != nil {
		return nil, err
	}
	text, err := ReadFile(path)
	in.size += len(text)
	if in.size > maxFileSize {
		in.exceeded = diag.Errorf("the included files are longer than 16 MiB together, up to %s", path)
		return nil, in.exceeded
	}
	return text, err
}
