package fileproxy

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

type operation int

const (
	opStat operation = iota
	opLstat
	opStatfs
	opReadDir
	opGlob
	opReadlink
	opEvalSymlinks
	opRead
	opWrite
	opCopy
	opSync
	opRename
	opRemove
	opRemoveAll
	opMkdir
	opMkdirAll
)

// request is one access.
type request struct {
	ID             uint64
	Operation      operation
	UID, GID       int
	Path, NewPath  string
	Offset, Length int64
	Data           []byte
	Flag           int
	Mode           fs.FileMode
}

// reply is the result of a request.
type reply struct {
	ID      uint64 // of the request
	Refused bool   // the child cannot act as the caller's user
	Failure failure
	Info    fileInfo
	Entries []fileInfo // only with a name and a type
	Space   unix.Statfs_t
	Path    string
	Paths   []string
	Data    []byte
	Size    int64
}

func (q request) execute() (r reply) {
	var err error
	switch q.Operation {
	case opStat:
		r.Info, err = describe(os.Stat(q.Path))
	case opLstat:
		r.Info, err = describe(os.Lstat(q.Path))
	case opStatfs:
		err = unix.Statfs(q.Path, &r.Space)
	case opReadDir:
		r.Entries, err = readDir(q.Path)
	case opGlob:
		r.Paths, err = filepath.Glob(q.Path)
	case opReadlink:
		r.Path, err = os.Readlink(q.Path)
	case opEvalSymlinks:
		r.Path, err = filepath.EvalSymlinks(q.Path)
	case opRead:
		r.Data, r.Size, err = read(q.Path, q.Offset, q.Length)
	case opWrite:
		err = write(q)
	case opCopy:
		r.Size, err = copyFile(q.NewPath, q.Path)
	case opSync:
		err = syncFile(q.Path)
	case opRename:
		err = os.Rename(q.Path, q.NewPath)
	case opRemove:
		err = os.Remove(q.Path)
	case opRemoveAll:
		err = os.RemoveAll(q.Path)
	case opMkdir:
		err = os.Mkdir(q.Path, q.Mode)
	case opMkdirAll:
		err = os.MkdirAll(q.Path, q.Mode)
	}
	r.Failure = failureOf(err)
	return r
}

// failure is an error in a form that can be sent. The zero value is no error.
type failure struct {
	Op, Path string // of an fs.PathError
	Errno    syscall.Errno
	Text     string // without an Errno
}

func failureOf(err error) (f failure) {
	if err == nil {
		return f
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		f.Op, f.Path = e.Op, e.Path
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		f.Op, f.Path = e.Op, e.Old
	}
	if !errors.As(err, &f.Errno) {
		f.Text = err.Error()
	}
	return f
}

func (f failure) err() error {
	switch {
	case f.Text != "":
		return errors.New(f.Text)
	case f.Errno == 0:
		return nil
	case f.Op == "":
		return f.Errno
	}
	return &fs.PathError{Op: f.Op, Path: f.Path, Err: f.Errno}
}

func readDir(path string) (entries []fileInfo, err error) {
	found, err := os.ReadDir(path)
	for _, entry := range found {
		entries = append(entries, fileInfo{Base: entry.Name(), FileMode: entry.Type()})
	}
	return entries, err
}

// openRegular opens a regular file for reading. Whoever controls the path must not be able to make
// root block on a pipe, or open a device. Symbolic links are followed.
func openRegular(path string) (*os.File, error) {
	found, err := os.OpenFile(path, unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer found.Close()
	info, err := found.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	fd, err := unix.Open(fmt.Sprint("/proc/self/fd/", found.Fd()), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

func read(path string, offset, length int64) (data []byte, size int64, err error) {
	f, err := openRegular(path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	length = max(0, min(length, info.Size()-offset)) // the files of /proc have no size, and may have no end
	data, err = io.ReadAll(io.NewSectionReader(f, offset, length))
	return data, info.Size(), err
}

func write(q request) error {
	f, err := os.OpenFile(q.Path, os.O_WRONLY|q.Flag, q.Mode)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(q.Data, q.Offset)
	return errors.Join(err, f.Close())
}

func copyFile(to, from string) (int64, error) {
	in, err := openRegular(from)
	if err != nil {
		return 0, err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	size, err := io.Copy(out, in)
	return size, errors.Join(err, out.Sync(), out.Close())
}

func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
