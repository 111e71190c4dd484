//go:build unix

package outfile

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

func TestReplaceKeepsOwnerAndPermissions(t *testing.T) {
	path, owner := filepath.Join(t.TempDir(), "private"), cmp.Or(os.Getuid(), 1234) // root gives it away
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chown(path, owner, -1), Replace(path, atomicfile.Bytes([]byte("new")))); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if uid := int(info.Sys().(*syscall.Stat_t).Uid); info.Size() != 3 || info.Mode() != 0o600 || uid != owner {
		t.Errorf("%d bytes, %v, of user %d", info.Size(), info.Mode(), uid)
	}
}
