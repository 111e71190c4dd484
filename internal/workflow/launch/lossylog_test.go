package launch

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

// failingFile fails every write while err is set.
type failingFile struct {
	text strings.Builder
	err  error
}

func (f *failingFile) Write(p []byte) (int, error) {
	if f.err != nil {
		return 0, &fs.PathError{Op: "write", Path: "state/coordinator.log", Err: f.err}
	}
	return f.text.Write(p)
}

func TestUnwritableLogWarnsOnce(t *testing.T) {
	for failure, want := range map[error]string{
		syscall.ENOSPC:   "the disk that holds state is full",
		fs.ErrPermission: "log will be incomplete: write state/coordinator.log: " + fs.ErrPermission.Error(),
	} {
		var terminal strings.Builder
		file := &failingFile{}
		log := &lossyLog{file: file, path: "state/coordinator.log", user: newLog(&terminal)}
		for _, file.err = range []error{nil, failure, failure, nil, failure} {
			// The logger prints every error that Write returns.
			if n, err := log.Write([]byte("line\n")); n != 5 || err != nil {
				t.Errorf("%v: Write returned %d, %v", failure, n, err)
			}
		}

		if got := terminal.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want one line with %q", failure, got, want)
		}
		if got := file.text.String(); got != "line\nline\n" {
			t.Errorf("%v: the log is %q, want the two lines that could be written", failure, got)
		}
	}
}
