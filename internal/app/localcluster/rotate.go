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
	// rotateEvery is the interval in which the size is checked.
	rotateEvery = time.Second
)

// keepRotated moves the text of a log to path.1 whenever it has reached limit bytes, until ctx ends.
//
// A process appends to its log itself. Through a pipe it would block while this program is suspended, and
// could not save its state after this program was killed. So the log is copied and truncated, which loses a
// line that is written between those two system calls.
func keepRotated(ctx context.Context, path string, limit int64) {
	for {
		if info, err := os.Stat(path); err == nil && info.Size() >= limit {
			_ = rotate(path, info.Size()-2*limit) // the next check tries again
		}
		if ctxtime.Sleep(ctx, rotateEvery) != nil {
			return
		}
	}
}

// rotate copies a log from the offset on, and empties it.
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
		_, _ = io.Copy(older, log) // on a full disk the space matters more
	}
	return log.Truncate(0)
}
