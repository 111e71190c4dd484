package localcluster

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

const (
	// maxLog is the size in bytes at which a log is rotated. One older file is kept.
	maxLog = 16 << 20
	// rotateEvery is how often the size of a log file is checked.
	rotateEvery = time.Second
)

// keepRotated watches a log file until ctx is done. Whenever the file reaches the given size in bytes, its content is
// moved to a file with the suffix ".1".
//
// Each child process appends directly to its log file. With a pipe instead, the child would block while the parent is
// suspended, and could not save its state after the parent was killed. The log is therefore rotated by copying and
// truncating it, which loses any line that is written between those two operations.
func keepRotated(ctx context.Context, path string, limit int64) {
	for {
		if info, err := os.Stat(path); err == nil && info.Size() >= limit {
			_ = rotate(path, info.Size()-2*limit) // Ignore the error: the next check tries again.
		}
		if ctxtime.Sleep(ctx, rotateEvery) != nil {
			return
		}
	}
}

// rotate copies a log file to path.1, starting at the given offset, and then truncates the log.
func rotate(path string, offset int64) error {
	log, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer log.Close()
	if _, err := log.Seek(max(0, offset), io.SeekStart); err != nil {
		return err
	}
	if older, err := os.Create(path + ".1"); err == nil {
		defer older.Close()
		_, _ = io.Copy(older, log) // Ignore the error: on a full disk, freeing space matters more than keeping the old log.
	}
	return log.Truncate(0)
}
