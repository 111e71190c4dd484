package web

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"mime/multipart"
	"strings"
	"sync"
	"testing"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// memoryFiles implements Files. It refuses bytes that it has already.
type memoryFiles struct {
	before func(context.Context, *pb.FileChunk) error // unless it is nil, sees each chunk first

	mu      sync.Mutex
	content map[string][]byte // by hash
}

func (m *memoryFiles) get(hash []byte) ([]byte, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.content[string(hash)]
	return data, ok
}

func (m *memoryFiles) has(content []byte) bool {
	hash := sha256.Sum256(content)
	data, ok := m.get(hash[:])
	return ok && bytes.Equal(data, content)
}

func (m *memoryFiles) Missing(_ context.Context, files []*pb.FilePart) (missing []*pb.FilePart, _ error) {
	for _, f := range files {
		if data, ok := m.get(f.Sha256); !ok || int64(len(data)) < f.Size {
			missing = append(missing, &pb.FilePart{Sha256: f.Sha256, Size: f.Size, Have: int64(len(data))})
		}
	}
	return missing, nil
}

func (m *memoryFiles) Send(ctx context.Context, next func() (*pb.FileChunk, error)) error {
	for {
		c, err := next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil && m.before != nil {
			err = m.before(ctx, c)
		}
		if err != nil {
			return err
		}

		data, _ := m.get(c.Sha256)
		if int64(len(data)) != c.Offset {
			return fmt.Errorf("got offset %d after %d bytes", c.Offset, len(data))
		}
		m.mu.Lock()
		m.content[string(c.Sha256)] = append(data, c.Data...)
		m.mu.Unlock()
	}
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(data) // never fails
	return data
}

const formEnd = "--boundary--"

func formField(file []byte, from, to int) string {
	return fmt.Sprintf("--boundary\r\nContent-Disposition: form-data; name=\"%x:%d:%d:%d\"\r\n\r\n%s\r\n", sha256.Sum256(file), len(file), from, to, file[from:to])
}

func batchOf(form string) *batch {
	return &batch{form: multipart.NewReader(strings.NewReader(form), "boundary")}
}

func TestBatchCarriesFilesSplitAnywhere(t *testing.T) {
	for _, size := range []int{0, 1, chunkBytes - 1, chunkBytes, 2*chunkBytes + 1} {
		for _, split := range []int{0, size / 3, size} {
			file, store := randomBytes(size), &memoryFiles{content: map[string][]byte{}}
			err := store.Send(t.Context(), batchOf(formField(file, 0, split)+formField(file, split, size)+formEnd).next)
			if err != nil || !store.has(file) {
				t.Errorf("%d bytes, split at %d, have not arrived: %v", size, split, err)
			}
		}
	}
}

func TestBatchRefusesMistakes(t *testing.T) {
	good := formField([]byte("text"), 0, 4) + formEnd
	for _, c := range [][3]string{
		{":4:0:4", "", "form field name"}, {":4:0:4", "00:4:0:4", "form field name"}, {":0:4", ":-1:4", "form field name"},
		{":0:4", ":3:2", "form field name"}, {":0:4", ":0:5", "form field name"}, {":0:4", ":0:4x", "form field name"},
		{"text", "", "interrupted"}, {"text", "te", "interrupted"}, {formEnd, "", "interrupted"},
	} {
		store := &memoryFiles{content: map[string][]byte{}}
		err := store.Send(t.Context(), batchOf(strings.Replace(good, c[0], c[1], 1)).next)
		if err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%q for %q: %v, want %q", c[1], c[0], err, c[2])
		}
	}
}

func FuzzBatch(f *testing.F) {
	f.Add(formField([]byte("text"), 1, 3) + formField(nil, 0, 0) + formEnd)
	f.Fuzz(func(t *testing.T, form string) {
		b := batchOf(form)
		for c, err := b.next(); err == nil; c, err = b.next() {
			if len(c.Sha256) != sha256.Size || len(c.Data) > chunkBytes || c.Offset < 0 || int64(len(c.Data)) > c.Size-c.Offset {
				t.Fatalf("%d bytes at %d of the file %x with %d", len(c.Data), c.Offset, c.Sha256, c.Size)
			}
		}
	})
}
