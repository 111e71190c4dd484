package blobstore

import (
	"errors"
	"os"
	"testing"
)

func TestDraftStaysWithinTheLimit(t *testing.T) {
	s, err := NewStore(t.TempDir(), 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	put := func(expected, size int64) (written int64, release func(), err error) {
		_, release, err = s.PutDraft(t.Context(), expected, func(d *Draft) error {
			if room := s.Room(); room > 1000-expected {
				t.Errorf("the store offers %d bytes to others, although %d are expected", room, expected)
			}
			for ; written < size; written += 100 {
				if _, err := d.WriteAt(make([]byte, 100), written); err != nil {
					return err
				}
			}
			return nil
		})
		return written, release, err
	}

	_, release, err := put(600, 600)
	if err != nil {
		t.Fatal(err)
	}
	if written, _, err := put(500, 500); !errors.Is(err, ErrFull) || written != 0 {
		t.Errorf("a file of known size: %v after %d bytes, want ErrFull at once", err, written)
	}
	if written, _, err := put(0, 500); !errors.Is(err, ErrFull) || written != 400 {
		t.Errorf("a file of unknown size: %v after %d bytes, want ErrFull after 400", err, written)
	}
	if parts, _ := os.ReadDir(s.path("parts", "")); len(parts) > 0 || s.Room() != 400 {
		t.Errorf("the refused files left %d parts behind, and room for %d bytes", len(parts), s.Room())
	}

	release()
	if _, _, err := put(0, 900); err != nil {
		t.Errorf("a file that fits after an eviction: %v", err)
	}
}
