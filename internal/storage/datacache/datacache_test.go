package datacache

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"
)

func names(t *testing.T, d Dir) (all []string) {
	t.Helper()
	entries, err := os.ReadDir(string(d))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

// aged makes files of a size that were last used some hours ago.
func aged(t *testing.T, size int64, hours map[string]int) Dir {
	d := Dir(t.TempDir())
	for name, h := range hours {
		used := time.Now().Add(-time.Duration(h) * time.Hour)
		if err := errors.Join(os.WriteFile(d.path(name), nil, 0o600), os.Truncate(d.path(name), size), os.Chtimes(d.path(name), used, used)); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func TestTrim(t *testing.T) {
	d := aged(t, 100, map[string]int{"old.table": 4, "train.shard": 5, "new.entry": 1, "middle.shard": 2, "lockstep-1.tmp": 0, "lockstep-2.tmp": 30, "notes": 99})
	if err := d.Trim(200, time.Now(), []string{"train"}); err != nil {
		t.Error(err)
	}
	if got, want := names(t, d), []string{"lockstep-1.tmp", "middle.shard", "new.entry", "notes", "train.shard"}; !slices.Equal(got, want) {
		t.Errorf("left are %v, want %v", got, want)
	}
	if err := d.Trim(100, time.Now(), nil); err != nil { // what was kept counts as used last
		t.Error(err)
	}
	if got, want := names(t, d), []string{"lockstep-1.tmp", "notes", "train.shard"}; !slices.Equal(got, want) {
		t.Errorf("then left are %v, want %v", got, want)
	}
}

func TestMakeRoom(t *testing.T) {
	d := aged(t, 100, map[string]int{"a.shard": 1, "b.shard": 2})
	if err := d.MakeRoom(100, nil); err != nil || len(names(t, d)) != 2 {
		t.Errorf("error %v, left are %v; want both files", err, names(t, d))
	}
	if err := d.MakeRoom(1<<60, nil); !errors.Is(err, ErrNoRoom) || len(names(t, d)) != 2 {
		t.Errorf("more than the disk: error %v, left are %v", err, names(t, d))
	}
}

// The table of a test set must not evict the shards of a training set that is larger than the limit.
func TestFilesInUseExceedTheLimitButDoNotFillTheDisk(t *testing.T) {
	d := aged(t, 100, map[string]int{"a.shard": 0, "b.shard": 0, "old.shard": 2})
	if err := d.makeRoom(10, nil, 150, 10); err != nil || !slices.Equal(names(t, d), []string{"a.shard", "b.shard"}) {
		t.Errorf("error %v, left are %v; want the new shards", err, names(t, d))
	}
	if err := d.makeRoom(10, nil, 150, 20); err != nil || len(names(t, d)) != 1 {
		t.Errorf("on a small disk: error %v, left are %v; want one shard", err, names(t, d))
	}
}

func TestClear(t *testing.T) {
	d := aged(t, 0, map[string]int{"a.shard": 0, "b.entry": 2, "lockstep-1.tmp": 0, "notes": 99})
	if err := d.Clear(); err != nil || !slices.Equal(names(t, d), []string{"notes"}) {
		t.Errorf("error %v, left are %v", err, names(t, d))
	}
}

func TestScratchLeavesNoFileAndNoFullDisk(t *testing.T) {
	d := Dir(t.TempDir())
	f, err := d.Scratch()
	if err != nil {
		t.Fatal(err)
	}
	defer f.Discard()
	if _, total := f.faults.DiskSpace(string(d)); total == 0 || runtime.GOOS == "windows" {
		t.Skip("needs the free space, and files without a name")
	}
	f.faults.Full = func() bool { return true }
	if _, err := f.Write(make([]byte, checkBytes)); !errors.Is(err, ErrNoRoom) || len(names(t, d)) > 0 {
		t.Errorf("error %v, files %v", err, names(t, d))
	}
}

func TestBuildsOfEqualSizeAndTimeDiffer(t *testing.T) {
	path, epoch := filepath.Join(t.TempDir(), "lockstep"), time.Unix(1, 0)
	build := func(content string) string {
		if err := errors.Join(os.WriteFile(path, []byte(content), 0o600), os.Chtimes(path, epoch, epoch)); err != nil {
			t.Fatal(err)
		}
		return programID(path)
	}
	if first, second, again := build("one"), build("two"), build("one"); first == second || first != again {
		t.Errorf("the builds are %q, %q and %q", first, second, again)
	}
}

func TestShardsAreVerified(t *testing.T) {
	d := Dir(filepath.Join(t.TempDir(), "new"))
	name := fmt.Sprintf("%x", sha256.Sum256([]byte("records")))
	put := func(content string) error {
		w := d.NewShard()
		defer w.Discard()
		_, _ = io.WriteString(w, content)
		return w.Commit(t.Context())
	}
	if err := put("others"); err != nil || d.HasShards([]string{name}) {
		t.Errorf("other content: error %v, files %v", err, names(t, d))
	}
	if err := put("records"); err != nil || d.DropDamaged(t.Context(), []string{name}) || !d.HasShards([]string{name}) {
		t.Errorf("intact: error %v, files %v", err, names(t, d))
	}
	if err := os.WriteFile(d.ShardPath(name), []byte("recordz"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Open(t.Context(), name); !errors.Is(err, ErrChecksum) || d.HasShards([]string{name}) {
		t.Errorf("damaged: error %v, files %v", err, names(t, d))
	}
}

func TestEntries(t *testing.T) {
	d := Dir(t.TempDir())
	var got []string
	if err := d.Put("a", []string{"x"}); err != nil || !d.Get("a", &got) || !slices.Equal(got, []string{"x"}) {
		t.Errorf("got %v, error %v", got, err)
	}
	if err := os.Link(d.path("a.entry"), d.path("b.entry")); err != nil || d.Get("b", &got) {
		t.Errorf("an entry was found under another key (error %v)", err)
	}
	if d.Put("c", "caf\xe9") == nil || Dir("").Put("a", 1) == nil || Dir("").Get("a", &got) {
		t.Error("a string that JSON changes, or an entry without a directory, was stored")
	}
}

func TestKeysTellValuesApart(t *testing.T) {
	type options struct {
		next   *options
		words  []string
		byName map[string]int
		Loaded *int `json:"-"`
	}
	values := func() []options {
		return []options{{}, {next: &options{}}, {next: &options{words: []string{"a"}}}, {words: []string{}}, {words: []string{"a", "b"}}, {words: []string{"a)(b"}},
			{byName: map[string]int{"a": 1, "b": 2, "c": 3}}, {byName: map[string]int{"a": 2, "b": 1, "c": 3}}}
	}
	for i, a := range values() {
		for j, b := range values() {
			if b.Loaded = &j; (Key("k", a) == Key("k", b)) != (i == j) {
				t.Errorf("wrong keys for %+v and %+v", a, b)
			}
		}
	}
}

func TestEvictionSparesWhatWasUsedSinceTheListing(t *testing.T) {
	d := aged(t, 100, map[string]int{"a.shard": 5, "b.shard": 5})
	unused := d.UnusedSince(time.Now())
	d.MarkUsed([]string{"a"})
	if err := d.evict(unused, -1); err != nil || !slices.Equal(names(t, d), []string{"a.shard"}) {
		t.Errorf("%v are left: %v", names(t, d), err)
	}
}
