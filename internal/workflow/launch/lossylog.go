package launch

import (
	"io"
	"log"
	"path/filepath"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// lossyLog writes the coordinator's log file, and drops the lines that cannot be written.
//
// The logger would print every failed write to the user's terminal, and a coordinator with a full disk logs every
// second. A lossyLog explains only the first failure. It does not warn again after a successful write, because writes
// to a nearly full disk succeed and fail in turn.
type lossyLog struct {
	file   io.Writer
	path   string
	user   *log.Logger // user receives the warning.
	warned sync.Once
}

// Write never fails. It tries every line, so the log continues as soon as the file can be written again.
func (l *lossyLog) Write(p []byte) (int, error) {
	if _, err := l.file.Write(p); err != nil {
		l.warned.Do(func() { l.warn(err) })
	}
	return len(p), nil
}

func (l *lossyLog) warn(err error) {
	if machine.KindOf(err) != machine.DiskFull {
		l.user.Printf("warning: the coordinator's log will be incomplete: %v", err)
		return
	}
	l.user.Printf("warning: the disk that holds %s is full, or your quota on it is used up, so the coordinator cannot write its log or store checkpoints and models; "+
		"free some space, or start again with --state-dir on another disk", filepath.Dir(l.path))
}
