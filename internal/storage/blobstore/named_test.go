package blobstore

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func packNamed(t *testing.T, name string, files map[string]string) *Upload {
	t.Helper()
	root, _ := write(t, files)
	at := map[string]string{}
	for file := range files {
		at[file] = root + "/" + file
	}
	p, err := PackNamed(t.Context(), name, at, func(int64, int64) {})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// The id of a named dataset depends on its name and its files, not on where they lay.
func TestPackNamed(t *testing.T) {
	files := map[string]string{"t.csv": "x", "a/1.png": "one"}
	s := newStore(t, 0)
	p := packNamed(t, "pets", files)
	if again := packNamed(t, "pets", files); again.ID != p.ID || packNamed(t, "cats", files).ID == p.ID {
		t.Error("the id depends on other things")
	}
	if _, err := send(t, p, serve(t, s, true)); err != nil {
		t.Fatal(err)
	}
	check(t, s, p.ID, files)
	c, err := s.Contents("pets", p.ID)
	if err != nil || !slices.Equal(c.Names, []string{"a/1.png", "t.csv"}) || c.Bytes != 4 {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err := s.Contents("cats", p.ID); err == nil {
		t.Error("the files are accepted as those of another dataset")
	}
	for _, name := range []string{"../x", "a\\b", ""} {
		if _, err := PackNamed(t.Context(), "pets", map[string]string{name: "named_test.go"}, nil); err == nil {
			t.Errorf("%q is accepted", name)
		}
	}
}

// A job may bring files of its own along.
func TestJoin(t *testing.T) {
	s := newStore(t, 0)
	to := serve(t, s, true)
	data := packNamed(t, "pets", map[string]string{"t.csv": "x"})
	own := pack(t, map[string]string{"w.bin": "weights"})
	other := packNamed(t, "pets", map[string]string{"t.csv": "y", "old.csv": "z"})
	for _, p := range []*Upload{data, own, other} {
		if _, err := send(t, p, to); err != nil {
			t.Fatal(err)
		}
	}
	at, err := s.Place(own.ID, "w.bin")
	if err != nil {
		t.Fatal(err)
	}
	id, err := s.Join(data.ID, own.ID)
	if err != nil {
		t.Fatal(err)
	}
	check(t, s, id, map[string]string{"t.csv": "x", at: "weights"})
	if again, err := s.Join(data.ID, id); err != nil || again != id {
		t.Errorf("joined twice: %s, %v; want %s", again, err, id)
	}
	if id, err = s.Join(data.ID, other.ID); err != nil || id != data.ID {
		t.Errorf("files of another version came along: %v", err)
	}
}

// Files that only a removed dataset had are deleted.
func TestDrop(t *testing.T) {
	kept := packNamed(t, "pets", map[string]string{"a": "1", "b": "2"})
	removed := packNamed(t, "pets", map[string]string{"a": "1", "b": "3"})
	s := newStore(t, 0, kept.ID)
	to := serve(t, s, true)
	for _, p := range []*Upload{kept, removed} {
		if _, err := send(t, p, to); err != nil {
			t.Fatal(err)
		}
	}
	before := s.Used()
	for range 2 {
		if err := s.Drop(removed.ID); err != nil {
			t.Fatal(err)
		}
	}
	if !s.Has(kept.ID) || s.Has(removed.ID) || s.Used() != before-removed.files[len(removed.files)-1].Size-1 {
		t.Errorf("%d bytes of %d are left", s.Used(), before)
	}
}

func TestLost(t *testing.T) {
	s := newStore(t, 0)
	err := s.Fetch(t.Context(), packNamed(t, "pets", map[string]string{"a": "1"}).ID, []Source{{"c1", serve(t, newStore(t, 0), true)}}, time.Millisecond)
	if got := Lost("pets@2", err); !errors.Is(got, ErrAbsent) || !errors.Is(got, ErrLost) || !strings.Contains(got.Error(), "pets@2") || !strings.Contains(got.Error(), "data add pets PATH") {
		t.Error(got)
	}
	if Lost("", err) != err || Lost("pets@2", ErrFull) != ErrFull {
		t.Error("other errors changed")
	}
}

func TestDroppingAnUploadLeavesTheShardsThatItNames(t *testing.T) {
	s := newStore(t, 0)
	other, release, err := putShard(t, s, 10)
	if err != nil {
		t.Fatal(err)
	}
	release()
	shards, err := s.Files(other)
	if err != nil {
		t.Fatal(err)
	}

	upload, err := s.putList(t.Context(), &List{Root: "/", Kept: []KeptShard{{File: shards[0]}}})
	if err := errors.Join(err, s.Drop(upload)); err != nil {
		t.Fatal(err)
	}
	if !s.HasFile(shards[0]) {
		t.Error("the shard of another job was deleted")
	}
}
