package raftnode

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestOnlyACopyHasGoneBack(t *testing.T) {
	returned := func(dir string) (how string) {
		n, err := Open(Config{ID: "c1", DataDir: dir, Join: true, ElectionTimeout: time.Second, Log: zap.NewNop(), NoSync: true})
		if err == nil {
			err = errors.Join(n.Returned(func(text string) error { how = text; return nil }), n.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		return how
	}
	dir, moved, copied := t.TempDir(), filepath.Join(t.TempDir(), "moved"), t.TempDir()
	first := returned(dir)
	time.Sleep(20 * time.Millisecond) // the resolution of the times of files
	if err := errors.Join(os.CopyFS(copied, os.DirFS(dir)), os.Rename(dir, moved)); err != nil {
		t.Fatal(err)
	}
	if how, tells := returned(copied), fileIdentity(copied) != ""; (how != "") != tells {
		t.Errorf("a copy: %q; the file system has times of creation: %t", how, tells)
	}
	if how := first + returned(moved) + returned(copied); how != "" {
		t.Errorf("a first start, a move or a restart: %q", how)
	}
}
