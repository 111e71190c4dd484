package dataset

import (
	"context"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// lateEOF ends its context, and then its data.
type lateEOF struct{ cancel func() }

func (r lateEOF) Read([]byte) (int, error) {
	r.cancel()
	synctest.Wait()
	return 0, io.EOF
}

func TestCancelledSpoolLeavesNoFile(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir) // Windows
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		if _, err := spool(ctx, lateEOF{cancel}); err != context.Canceled {
			t.Error(err)
		}
		time.Sleep(time.Second) // until the copy has ended
	})
	if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
		t.Error(left, err)
	}
}
