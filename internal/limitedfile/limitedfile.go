// Package limitedfile reads the settings of other programs, such as /etc/fstab, with a limit on their size.
package limitedfile

import (
	"fmt"
	"io"
	"os"
)

// MaxSize is the maximum size of such a file, in bytes.
const MaxSize = 16 << 20

// Read is like os.ReadFile, but fails for a file that has more than MaxSize bytes. It does not decode the bytes, because
// the file's own program does not either.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, MaxSize+1))
	if len(content) > MaxSize {
		return nil, fmt.Errorf("%s is longer than %d bytes", path, MaxSize)
	}
	return content, err
}
