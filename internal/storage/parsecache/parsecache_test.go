package parsecache

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns the entries of a new file with some content, in a new session.
func open(t *testing.T, dir datacache.Dir, content string) (context.Context, *File) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "t.csv")
	check(t, os.WriteFile(path, []byte(content), 0o644))
	f, err := os.Open(path)
	check(t, err)
	ctx, end := With(t.Context())
	t.Cleanup(func() {
		end()
		check(t, f.Close())
	})
	return ctx, Of(ctx, dir, nil, f)
}

func write(ctx context.Context, f *File) {
	w := f.Create(f.Key(','))
	w.Add([]byte("first"))
	w.Add([]byte("second"))
	w.Commit(ctx, 7)
}

const written = "7 first second"

// read returns the metadata and the blocks of an entry, or "".
func read(ctx context.Context, t *testing.T, f *File, separator rune) string {
	var metadata int
	r := f.Open(ctx, f.Key(separator), &metadata)
	if r == nil {
		return ""
	}
	defer r.Close()
	text := fmt.Sprint(metadata)
	for block, err := r.Next(nil); err != io.EOF; block, err = r.Next(block) {
		check(t, err)
		text += " " + string(block)
	}
	return text
}

func TestEntriesAreNamedByContentAndSettings(t *testing.T) {
	dir := datacache.Dir(t.TempDir())
	write(open(t, dir, "a,b"))
	for _, c := range []struct {
		content   string
		separator rune
		want      string
	}{{"a,b", ',', written}, {"a,c", ',', ""}, {"a,b", ';', ""}} {
		ctx, f := open(t, dir, c.content)
		if got := read(ctx, t, f, c.separator); got != c.want {
			t.Errorf("%q with %q: read %q, want %q", c.content, c.separator, got, c.want)
		}
	}
}

func TestADamagedEntryIsAMiss(t *testing.T) {
	dir := t.TempDir()
	write(open(t, datacache.Dir(dir), "a,b"))
	files, _ := filepath.Glob(filepath.Join(dir, "*.entry"))
	entry, err := os.ReadFile(files[0])
	check(t, err)
	for i := range entry {
		flipped := append([]byte{}, entry...)
		flipped[i] ^= 0x80
		for _, damaged := range [][]byte{flipped, entry[:i]} {
			check(t, os.WriteFile(files[0], damaged, 0o644))
			ctx, f := open(t, datacache.Dir(dir), "a,b")
			if got := read(ctx, t, f, ','); got != "" {
				t.Fatalf("with damage at byte %d, read %q", i, got)
			}
		}
	}
}

func TestAFileThatChangesWhileItIsParsedIsNotCached(t *testing.T) {
	dir := datacache.Dir(t.TempDir())
	ctx, f := open(t, dir, "a,b")
	info, err := f.file.Stat()
	check(t, err)
	check(t, os.WriteFile(f.file.Name(), []byte("a,c"), 0o644))
	check(t, os.Chtimes(f.file.Name(), info.ModTime(), info.ModTime()))
	write(ctx, f)
	if files, _ := filepath.Glob(filepath.Join(string(dir), "*.entry")); len(files) > 0 {
		t.Errorf("the cache has %v", files)
	}
}

func TestASessionWorksWithoutAUsableCache(t *testing.T) {
	blocked := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(blocked, nil, 0o644))
	for _, dir := range []string{"", filepath.Join(blocked, "cache")} {
		var temp datacache.Dir
		t.Run("", func(t *testing.T) {
			ctx, f := open(t, datacache.Dir(dir), "a,b")
			write(ctx, f)
			if temp = f.session.temp; read(ctx, t, f, ',') != written {
				t.Errorf("with the cache %q the session has no entry", dir)
			}
		})
		if _, err := os.Stat(string(temp)); temp == "" || err == nil {
			t.Errorf("the temporary directory %q was not made, or stays", temp)
		}
	}
}

func TestEntryThatFailsIsRemovedAtOnceAndNotRepeated(t *testing.T) {
	dir := datacache.Dir(t.TempDir())
	ctx, f := open(t, dir, "a,b")
	w := f.Create(f.Key(','))
	check(t, w.temp.Close()) // writes fail, as on a full disk
	w.Add(make([]byte, 1<<17))
	if left, _ := os.ReadDir(string(dir)); len(left) > 0 {
		t.Errorf("left are %v", left)
	}
	w.Add([]byte("more"))
	w.Commit(ctx, 7)
	if got := read(ctx, t, f, ','); got != "" || f.Create(f.Key(',')) != nil {
		t.Errorf("the entry is %q, or is written again", got)
	}
}
