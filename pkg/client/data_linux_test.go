package client

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// A remembered digest spares reading a file. The cluster checks it, so a wrong one changes nothing.
func TestRememberedDigests(t *testing.T) {
	root, content := t.TempDir(), make([]byte, 1<<20+1)
	path, ctx := filepath.Join(root, "weights"), digest.With(testContext(t), "")
	send := func(ctx context.Context) (id string, read bool) {
		t.Helper()
		c, _ := storing(t, 0, 0)
		id, err := c.SendData(ctx, root, []string{path}, func(doing string, _, _ int64) { read = read || doing == "reading" })
		if err != nil {
			t.Fatal(err)
		}
		return id, read
	}

	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(content); err != nil {
		t.Fatal(err)
	}
	memory, err := syscall.Mmap(int(f.Fd()), 0, len(content), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Munmap(memory)

	memory[0] = 1
	first, _ := send(ctx)
	memory[0] = 2 // a second write to a mapped page keeps the times of the file
	second, _ := send(ctx)
	if want, _ := send(testContext(t)); second != want || second == first {
		t.Errorf("the edited file was sent as %s, want %s", second, want)
	}

	ctx = digest.With(testContext(t), "")
	send(ctx)
	if _, read := send(ctx); read {
		t.Error("the file was hashed twice")
	}
}
