package model

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

// checkCachedHash checks that open reports the true SHA-256 of a weight file, also after an edit that keeps the file's
// size and modification time. open returns the hash of the model that it has opened with a cache.
func checkCachedHash(t *testing.T, path string, open func() string) {
	content, err := os.ReadFile(path)
	noError(t, err)
	info, err := os.Stat(path)
	noError(t, err)
	for edits := range 2 {
		time.Sleep(100 * time.Millisecond) // The hash of a new file is not remembered, and file times cannot be faked.
		for range 2 {
			if got, want := open(), fmt.Sprintf("%x", sha256.Sum256(content)); got != want {
				t.Errorf("after %d edits, the hash is %s; want %s", edits, got, want)
			}
		}
		content[len(content)-4] ^= 1
		noError(t, errors.Join(os.WriteFile(path, content, 0o600), os.Chtimes(path, info.ModTime(), info.ModTime())))
	}
}

func writeSmallModel(t *testing.T) (path string) {
	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "t.csv"), []byte("x,y\n1,a\n2,b\n3,a\n4,b\n"), 0o600))
	var file bytes.Buffer
	noError(t, untrainedModel(t, dir, "data: {format: csv, train: t.csv, target: y, columns: {y: category}}\nmodel: [{dense: 2}]").WriteSafetensors(&file))
	path = filepath.Join(dir, "t.safetensors")
	noError(t, os.WriteFile(path, file.Bytes(), 0o600))
	return path
}

func TestTheCacheNoticesAnEditedModelFile(t *testing.T) {
	path, cache := writeSmallModel(t), t.TempDir()
	checkCachedHash(t, path, func() string {
		f, err := ReadFileCached(path, "", cache)
		noError(t, err)
		return f.SHA256
	})
}

func TestTheCacheNoticesAnEditedPretrainedModel(t *testing.T) {
	use := Pretrained{Model: hubtest.Folder(t, "bert"), Cache: t.TempDir()}
	checkCachedHash(t, filepath.Join(use.Model, "model.safetensors"), func() string {
		m, err := OpenPretrained(t.Context(), use, Options{Threads: 1})
		noError(t, err)
		defer m.Close()
		return m.SHA256()
	})
}

// A failing disk changes the bytes of a file, but not its times, so the cache still supplies the old checksums.
func TestDamageBehindACachedHashIsNoticed(t *testing.T) {
	path := writeSmallModel(t)
	content, err := os.ReadFile(path)
	noError(t, err)
	intact := digest.New()
	_, _ = intact.Write(content)
	content[len(content)-4] ^= 1
	noError(t, os.WriteFile(path, content, 0o600))

	f, err := delta.Open(path)
	noError(t, err)
	if _, err := readOpenFile(f, "", digest.Expect(intact.Sum())); !errors.Is(err, errChecksum) {
		t.Errorf("got the error %v; want %v", err, errChecksum)
	}
}
