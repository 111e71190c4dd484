package blobstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func readAll(s *Store, f File) error {
	r, err := s.Read(f)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(io.Discard, r)
	return err
}

func flipByte(t *testing.T, path string, at int64) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		data[at] ^= 1
		err = os.WriteFile(path, data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A model is uploaded, committed, verified and downloaded with one SHA-256, and needs no other after a restart.
func TestLargeFilesAreHashedOnce(t *testing.T) {
	f, content := output(t, 1)
	s := newStore(t, 0)
	if _, err := send(t, Output(f, content), serve(t, s, true)); err != nil {
		t.Fatal(err)
	}
	restarted, err := NewStore(s.dir, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*Store{"the receiver": s, "after a restart": restarted} {
		if err := errors.Join(s.FetchFile(t.Context(), f, nil), s.FetchFile(t.Context(), f, nil), readAll(s, f)); err != nil {
			t.Fatal(err)
		}
		if got := s.sums.hashed.Load(); got != map[string]int64{"the receiver": f.Size}[name] || len(s.sums.arriving) > 0 {
			t.Errorf("%s: hashed %d bytes of %d; %d transfers are left", name, got, f.Size, len(s.sums.arriving))
		}
	}
}

func TestDamageIsFoundWithoutHashing(t *testing.T) {
	f, content := output(t, 1)
	s := newStore(t, 0)
	conn := serve(t, s, true)
	for _, at := range []int64{0, chunkBytes, f.Size - 1} {
		if _, err := send(t, Output(f, content), conn); err != nil {
			t.Fatal(err)
		}
		before := s.sums.hashed.Load()
		flipByte(t, s.path("files", f.SHA256), at)
		if err := readAll(s, f); !errors.Is(err, ErrDiffers) || s.HasFile(f) || s.sums.hashed.Load() != before {
			t.Errorf("byte %d: error %v, kept: %v, %d bytes hashed", at, err, s.HasFile(f), s.sums.hashed.Load()-before)
		}
	}
}

func TestLargeFilesMustArriveIntact(t *testing.T) {
	f, content := output(t, 1)
	_, other := output(t, 2)
	s := newStore(t, 0)
	conn := serve(t, s, true)
	if _, err := send(t, Output(f, other), conn); err == nil || s.HasFile(f) {
		t.Errorf("other content: error %v", err)
	}
	// A transfer breaks off, and its part is damaged before the next one.
	r, _ := content()
	defer r.Close()
	first := &pb.FileChunk{Sha256: f.Part().GetSha256(), Size: f.Size, Data: make([]byte, chunkBytes)}
	_, err := io.ReadFull(r, first.Data)
	if err = errors.Join(err, s.receive(t.Context(), "", (&chunks{left: []*pb.FileChunk{first}}).Recv, nil)); err != nil {
		t.Fatal(err)
	}
	flipByte(t, s.path("parts", f.SHA256), 5)
	if _, _, err := Output(f, content).attempt(t.Context(), conn, []File{f}, func(int64) {}); err == nil || s.HasFile(f) {
		t.Errorf("a damaged part: error %v", err)
	}
}

// Two senders who disagree on the size of a file share its part. What one has hashed says nothing about the bytes of the other.
func TestAPartThatWasReplacedIsHashedAgain(t *testing.T) {
	f, content := output(t, 1)
	r, _ := content()
	defer r.Close()
	data, err := io.ReadAll(r)
	s, ctx := newStore(t, 0), t.Context()
	_, reserved := s.expect(ctx, []File{f})
	if err := errors.Join(err, reserved, s.write(ctx, f, 0, data[:10])); err != nil {
		t.Fatal(err)
	}
	if err := s.write(ctx, File{f.SHA256, 11}, 10, []byte{0}); !errors.Is(err, ErrDiffers) {
		t.Fatalf("a short file: error %v", err)
	}
	if err := s.write(ctx, File{f.SHA256, 11}, 0, make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	if err := s.write(ctx, f, 10, data[10:]); !errors.Is(err, ErrDiffers) || s.HasFile(f) {
		t.Errorf("error %v, kept: %v", err, s.HasFile(f))
	}
}

// The readers of a tree get the hash of a large file without computing it, but only for its true content.
func TestTreeKnowsTheHashesOfLargeFiles(t *testing.T) {
	large := strings.Repeat("x", chunkBytes+1)
	p, s := pack(t, map[string]string{"large": large, "small": "y"}), newStore(t, 0)
	if _, err := send(t, p, serve(t, s, true)); err != nil {
		t.Fatal(err)
	}
	tree, err := s.Open(t.Context(), p.ID)
	if err != nil {
		t.Fatal(err)
	}
	defer tree.Close()
	for _, c := range []struct {
		names, read string
		fails       bool
	}{{"large", large, false}, {"small", "y", false}, {"large small", large + "y", false}, {"large", large[1:], true}, {"large", large[1:] + "y", true}} {
		var paths []string
		for name := range strings.FieldsSeq(c.names) {
			paths = append(paths, tree.Scope.Path(tree.Root, name))
		}
		content, sum := tree.Scope.Hasher(paths...)
		_, _ = io.WriteString(content, c.read)
		if got, err := sum(); (err != nil) != c.fails || err == nil && got != fileWith([]byte(c.read)).SHA256 {
			t.Errorf("%d bytes of %s: hash %q, error %v", len(c.read), c.names, got, err)
		}
	}
}

// Another process learns the digests of a tree without reading its files, but opens no damaged one.
func TestUploadsAreVerifiedWhenTheyAreUsed(t *testing.T) {
	large := strings.Repeat("x", chunkBytes+1)
	p, s, ctx := pack(t, map[string]string{"large": large, "small": "y", "intact": "z"}), newStore(t, 0), t.Context()
	conn := serve(t, s, true)
	if _, err := send(t, p, conn); err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{large, "y"} {
		flipByte(t, s.path("files", fileWith([]byte(content)).SHA256), 0)
	}
	tree, err := s.Open(ctx, p.ID)
	if err != nil {
		t.Fatal(err)
	}
	defer tree.Close()
	scope, err := TreeScope(tree.Dir(), tree.List, s.index())
	if err != nil {
		t.Fatal(err)
	}

	for name, content := range map[string]string{"large": large, "small": "y", "intact": "z"} {
		path := scope.Path(tree.Root, name)
		d, err := scope.DigestOf(ctx, path)
		if err != nil || d.SHA256 != fileWith([]byte(content)).SHA256 {
			t.Errorf("%s has the digest %v; error %v", name, d, err)
		}
		f, err := scope.Open(path)
		if f.Close(); (err == nil) != (name == "intact") || scope.Unchanged(ctx, path, d) != (name == "intact") {
			t.Errorf("opening %s gives %v", name, err)
		}
	}
	if !s.VerifyList(ctx, p.ID) || s.Has(p.ID) || s.VerifyList(ctx, p.ID) {
		t.Error("the store does not drop the damaged files, or reports them twice")
	}
}

// The store copies what a process of its machine offers, into a file of its own. Otherwise it is sent.
func TestOfferedFilesAreNotSent(t *testing.T) {
	f, content := output(t, 1)
	r, _ := content()
	defer r.Close()
	data, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	h := digest.New()
	_, _ = h.Write(data)

	for name, spoil := range map[string]func(path string){
		"intact":    func(string) {},
		"damaged":   func(path string) { flipByte(t, path, f.Size-1) },
		"truncated": func(path string) { _ = os.Truncate(path, chunkBytes+1) },
		"deleted":   func(path string) { _ = os.Remove(path) },
	} {
		s, path := newStore(t, 0), filepath.Join(t.TempDir(), "model")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		s.Cache.Offer(datacache.Offer{Path: path, Sum: h.Sum()})
		spoil(path)

		sent, err := Output(f, content).Send(t.Context(), serve(t, s, true), func(int64, int64) {})
		if hashed := s.sums.hashed.Load(); err != nil || sent == (name == "intact") || hashed > 0 != sent {
			t.Errorf("%s: sent: %t, %d bytes hashed, error %v", name, sent, hashed, err)
		}
		if err := errors.Join(os.WriteFile(path, []byte("other"), 0o600), readAll(s, f)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
