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
