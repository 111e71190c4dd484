package modelcmd

import (
	"io/fs"
	"os"
)

// isPipe reports whether a path names a pipe, such as /dev/stdin or the <(…) of a shell.
func isPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode()&fs.ModeNamedPipe != 0
}

// pipeReader reads from a named pipe. It opens the pipe only on the first read, because opening blocks until there is a
// writer. It closes the pipe at EOF or after an error.
type pipeReader struct {
	path string
	file *os.File
}

// Read implements io.Reader.
func (r *pipeReader) Read(p []byte) (n int, err error) {
	if r.file == nil {
		if r.file, err = os.Open(r.path); err != nil {
			return 0, err
		}
	}
	if n, err = r.file.Read(p); err != nil {
		r.file.Close() // The file is only read, so an error from Close does not matter.
	}
	return n, err
}
