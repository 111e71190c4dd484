package blobstore

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"
)

// The room follows arrivals, pins, evictions and restarts, and what others do to the files is noticed by Scrub.
func TestLedger(t *testing.T) {
	const limit = 100
	dir := t.TempDir()
	s, err := NewStore(dir, limit, nil)
	expect := func(after string, used, room int64) {
		t.Helper()
		if err != nil || s.Used() != used || s.Room() != room {
			t.Fatalf("after %s: %v; %d bytes are used and %d would fit, want %d and %d", after, err, s.Used(), s.Room(), used, room)
		}
	}
	put := func(size int) File {
		text := strings.Repeat("x", size)
		f := File{fmt.Sprintf("%x", sha256.Sum256([]byte(text))), int64(size)}
		err = s.Put(t.Context(), f, strings.NewReader(text))
		return f
	}
	expect("opening", 0, limit)
	model := put(40)
	expect("an arrival", 40, limit)
	err = s.Pin(model)
	expect("a pin", 40, 60)
	put(50)
	upload := put(30)
	expect("an eviction", 70, 60)
	s, err = NewStore(dir, limit, nil)
	if expect("a restart", 70, 60); !s.Keeps(model) || s.Keeps(upload) {
		t.Errorf("keeps the model: %v, the upload: %v", s.Keeps(model), s.Keeps(upload))
	}
	if err = os.Remove(s.path("files", upload.SHA256)); err == nil {
		err = s.Scrub(t.Context())
	}
	expect("a scrub", 40, 60)
	err = s.Unpin(model.SHA256)
	expect("unpinning", 0, limit)
}

func TestUnpinDeletesAnIncompleteFile(t *testing.T) {
	s := newStore(t, 0)
	f, _ := output(t, 1)
	if err := s.Pin(f); err != nil {
		t.Fatal(err)
	}
	if s.Put(t.Context(), f, strings.NewReader(strings.Repeat("x", int(f.Size-1)))) == nil {
		t.Fatal("a short file was accepted")
	}

	if err := s.Unpin(f.SHA256); err != nil || !gone(s.path("parts", f.SHA256)) {
		t.Errorf("%d bytes are left: %v", s.Used(), err)
	}
}

// The lists of datasets may have millions of entries, and a fed job stores many files in a second.
func TestFileThatFitsReadsNoLists(t *testing.T) {
	s := newStore(t, 0)
	s.inUse = func() []string {
		t.Error("the store reads the lists that are in use")
		return nil
	}

	f := File{fmt.Sprintf("%x", sha256.Sum256([]byte("x"))), 1}
	if err := s.Put(t.Context(), f, strings.NewReader("x")); err != nil || !s.HasFile(f) {
		t.Errorf("the file has not arrived: %v", err)
	}
}
