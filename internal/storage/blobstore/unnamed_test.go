package blobstore

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"testing"
)

func TestPutUnnamed(t *testing.T) {
	want, _ := output(t, 1)
	content := bytes.Repeat([]byte{1}, int(want.Size))
	crc := crc32.Checksum(content, crc32.MakeTable(crc32.Castagnoli))

	for name, c := range map[string]struct {
		limit   int64
		content []byte
		err     error
	}{
		"intact":    {0, content, nil},
		"changed":   {0, append([]byte{2}, content[1:]...), ErrDiffers},
		"cut short": {0, content[1:], io.ErrUnexpectedEOF},
		"too large": {want.Size - 1, content, ErrFull},
	} {
		s := newStore(t, c.limit)
		got, release, err := s.PutUnnamed(t.Context(), want.Size, crc, bytes.NewReader(c.content))
		release()

		parts, _ := os.ReadDir(s.path("parts", ""))
		if stored := got == want && s.HasFile(want); !errors.Is(err, c.err) || stored != (c.err == nil) || len(parts)+len(s.reserved)+len(s.held) > 0 {
			t.Errorf("%s: %v, with %d parts left: %v", name, got, len(parts), err)
		}
	}
}
