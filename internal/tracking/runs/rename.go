package runs

import (
	"errors"
	"io/fs"
	"os"
	"time"
)

// renameTimeout bounds the wait for readers to close a file.
const renameTimeout = 2 * time.Second

// rename retries os.Rename, which fails on Windows while the web UI, an editor or a virus scanner
// has either file open.
func rename(from, to string) error {
	for began := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		err := os.Rename(from, to)
		if err == nil || errors.Is(err, fs.ErrNotExist) || time.Since(began) > renameTimeout {
			return err
		}
	}
}
