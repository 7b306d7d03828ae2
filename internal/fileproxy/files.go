package fileproxy

import (
	"io"
	"io/fs"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Stat is like os.Stat. Compare its results with SameFile.
func Stat(path string) (fs.FileInfo, error) { return stat(opStat, path) }

// Lstat is like os.Lstat.
func Lstat(path string) (fs.FileInfo, error) { return stat(opLstat, path) }

func stat(op operation, path string) (fs.FileInfo, error) {
	r, err := call(request{Operation: op, Path: path})
	if err != nil {
		return nil, err
	}
	return r.Info, nil
}

// SameFile reports whether two results of Stat describe the same file. It is false if either is nil.
func SameFile(a, b fs.FileInfo) bool {
	x, isFirst := a.(fileInfo)
	y, isSecond := b.(fileInfo)
	return isFirst && isSecond && x.Stat.Dev == y.Stat.Dev && x.Stat.Ino == y.Stat.Ino
}

// Statfs describes the file system of a path (statfs(2)).
func Statfs(path string) (unix.Statfs_t, error) {
	r, err := call(request{Operation: opStatfs, Path: path})
	return r.Space, err
}

// ReadDir is like os.ReadDir, but the entries have only their name and type.
func ReadDir(path string) (entries []fs.DirEntry, err error) {
	r, err := call(request{Operation: opReadDir, Path: path})
	for _, info := range r.Entries {
		entries = append(entries, fs.FileInfoToDirEntry(info))
	}
	return entries, err
}

// Glob is like filepath.Glob.
func Glob(pattern string) ([]string, error) {
	r, err := call(request{Operation: opGlob, Path: pattern})
	return r.Paths, err
}

// Readlink is like os.Readlink.
func Readlink(path string) (string, error) {
	r, err := call(request{Operation: opReadlink, Path: path})
	return r.Path, err
}

// EvalSymlinks is like filepath.EvalSymlinks.
func EvalSymlinks(path string) (string, error) {
	r, err := call(request{Operation: opEvalSymlinks, Path: path})
	return r.Path, err
}

// ReadStart returns at most the first limit bytes of a regular file, and the file's size. It refuses any other
// kind of file, such as a pipe or a device.
func ReadStart(path string, limit int64) (data []byte, size int64, err error) {
	r, err := call(request{Operation: opRead, Path: path, Length: limit})
	return r.Data, r.Size, err
}

// ReadAt returns length bytes from an offset in a regular file. It returns io.EOF if the file is too short.
func ReadAt(path string, offset, length int64) ([]byte, error) {
	r, err := call(request{Operation: opRead, Path: path, Offset: offset, Length: length})
	if err == nil && int64(len(r.Data)) < length {
		return nil, io.EOF
	}
	return r.Data, err
}

// Write opens a file for writing with further flags of os.OpenFile, and writes the data at its beginning.
func Write(path string, data []byte, flag int, mode fs.FileMode) error {
	return do(request{Operation: opWrite, Path: path, Data: data, Flag: flag, Mode: mode})
}

// WriteAt writes the data at an offset in an existing file.
func WriteAt(path string, data []byte, offset int64) error {
	return do(request{Operation: opWrite, Path: path, Data: data, Offset: offset})
}

// Copy copies a regular file to a new one that only the caller's user can read, and syncs that. It returns the size.
func Copy(to, from string) (int64, error) {
	r, err := call(request{Operation: opCopy, Path: from, NewPath: to})
	return r.Size, err
}

// Sync writes a file or a directory to the disk (fsync(2)).
func Sync(path string) error { return do(request{Operation: opSync, Path: path}) }

// Rename is like os.Rename.
func Rename(from, to string) error { return do(request{Operation: opRename, Path: from, NewPath: to}) }

// Remove is like os.Remove.
func Remove(path string) error { return do(request{Operation: opRemove, Path: path}) }

// RemoveAll is like os.RemoveAll.
func RemoveAll(path string) error { return do(request{Operation: opRemoveAll, Path: path}) }

// Mkdir is like os.Mkdir.
func Mkdir(path string, mode fs.FileMode) error {
	return do(request{Operation: opMkdir, Path: path, Mode: mode})
}

// MkdirAll is like os.MkdirAll.
func MkdirAll(path string, mode fs.FileMode) error {
	return do(request{Operation: opMkdirAll, Path: path, Mode: mode})
}

func do(q request) error {
	_, err := call(q)
	return err
}

// fileInfo is an fs.FileInfo that can be sent.
type fileInfo struct {
	Base     string
	FileMode fs.FileMode
	Stat     syscall.Stat_t
}

func describe(info fs.FileInfo, err error) (fileInfo, error) {
	if err != nil {
		return fileInfo{}, err
	}
	return fileInfo{Base: info.Name(), FileMode: info.Mode(), Stat: *info.Sys().(*syscall.Stat_t)}, nil
}

func (i fileInfo) Name() string       { return i.Base }
func (i fileInfo) Size() int64        { return i.Stat.Size }
func (i fileInfo) Mode() fs.FileMode  { return i.FileMode }
func (i fileInfo) ModTime() time.Time { return time.Unix(i.Stat.Mtim.Unix()) }
func (i fileInfo) IsDir() bool        { return i.FileMode.IsDir() }
func (i fileInfo) Sys() any           { return &i.Stat }
