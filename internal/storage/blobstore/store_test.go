package blobstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func newStore(t *testing.T, limit int64, inUse ...string) *Store {
	t.Helper()
	s, err := NewStore(t.TempDir(), limit, func() []string { return inUse })
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// serve returns a connection to a machine with this store.
func serve(t *testing.T, s *Store, accepts bool) *grpc.ClientConn {
	t.Helper()
	l := bufconn.Listen(1 << 20)
	server := grpc.NewServer()
	pb.RegisterFilesServer(server, &Server{Store: s, Accepts: accepts})
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	conn, err := grpc.NewClient("passthrough:bufconn", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		server.Stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return conn
}

// write creates files below a folder, and returns their paths.
func write(t *testing.T, files map[string]string) (root string, paths []string) {
	t.Helper()
	root = t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, filepath.FromSlash(name))
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	return root, paths
}

func pack(t *testing.T, files map[string]string) *Upload {
	t.Helper()
	root, paths := write(t, files)
	p, err := Pack(t.Context(), root, paths, func(int64, int64) {})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// send sends an upload and returns how many bytes it took.
func send(t *testing.T, p *Upload, to *grpc.ClientConn) (sent int64, err error) {
	t.Helper()
	first := int64(-1)
	_, err = p.Send(t.Context(), to, func(done, all int64) {
		if first < 0 {
			first = all - done
		}
		sent = done
	})
	return sent, err
}

// check compares the files of a job, under the names that the job gives them.
func check(t *testing.T, s *Store, id string, want map[string]string) {
	t.Helper()
	tree, err := s.Open(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	defer tree.Close()
	for name, text := range want {
		f, err := tree.Scope.Open(tree.Scope.Path(tree.Root, name))
		if err != nil {
			t.Error(err)
			continue
		}
		got := make([]byte, len(text)+1)
		if n, _ := f.Read(got); string(got[:n]) != text {
			t.Errorf("%s has other content", name)
		}
		f.Close()
	}
}

// Data go from a user to a coordinator, from there to a worker, and from that to another one.
func TestSendAndFetch(t *testing.T) {
	files := map[string]string{"a.csv": "x,y\n1,2\n", "pictures/b/1.png": "same", "pictures/c/2.png": "same", "empty": "", "large": strings.Repeat("0123456789", 300_000)}
	p := pack(t, files)
	coordinator := newStore(t, 0)
	to := serve(t, coordinator, true)
	if _, err := send(t, p, to); err != nil {
		t.Fatal(err)
	}
	check(t, coordinator, p.ID, files)
	if again, err := send(t, p, to); err != nil || again != 0 {
		t.Errorf("sent again: %d, %v", again, err)
	}
	first, second := newStore(t, 0), newStore(t, 0)
	empty := Source{"empty", serve(t, newStore(t, 0), false)}
	if err := first.Fetch(t.Context(), p.ID, []Source{empty, {"c1", to}}, time.Minute); err != nil {
		t.Fatal(err)
	}
	if err := second.Fetch(t.Context(), p.ID, []Source{empty, {"w1", serve(t, first, false)}}, time.Minute); err != nil {
		t.Fatal(err)
	}
	check(t, second, p.ID, files)
	if left, err := os.ReadDir(second.path("trees", "")); err != nil || len(left) > 0 {
		t.Errorf("%d trees are left, %v", len(left), err)
	}
	if _, err := send(t, p, serve(t, newStore(t, 0), false)); status.Code(err) != codes.Unimplemented {
		t.Errorf("a worker takes files: %v", err)
	}
}

// Reading large files shows its progress, and ends when it is interrupted.
func TestPackIsSeenAndStopped(t *testing.T) {
	root, paths := write(t, map[string]string{"a": strings.Repeat("a", 1_000_000), "b": strings.Repeat("b", 500_000)})
	calls, last := 0, int64(0)
	if _, err := Pack(t.Context(), root, paths, func(done, all int64) {
		if calls++; done < last || all != 1_500_000 {
			t.Errorf("%d of %d after %d", done, all, last)
		}
		last = done
	}); err != nil || last != 1_500_000 || calls < 5 {
		t.Errorf("%d bytes in %d calls, %v", last, calls, err)
	}
	ctx, stop := context.WithCancel(t.Context())
	if _, err := Pack(ctx, root, paths, func(done, _ int64) { stop(); last = done }); !errors.Is(err, context.Canceled) || last == 1_500_000 {
		t.Errorf("read %d bytes, %v", last, err)
	}
}

// A transfer continues where it broke off, also in a new process.
func TestSendContinues(t *testing.T) {
	text := strings.Repeat("abcdefgh", 500_000) // 4 MB
	files := map[string]string{"t.csv": text}
	p := pack(t, files)
	s := newStore(t, 0)
	if _, err := s.expect(t.Context(), p.files); err != nil {
		t.Fatal(err)
	}
	if err := s.write(t.Context(), p.files[0], 0, []byte(text[:3_000_000])); err != nil {
		t.Fatal(err)
	}
	s, err := NewStore(s.dir, 0, nil)
	if err != nil {
		t.Fatal(err)
	}
	least := int64(len(text))
	if _, err := p.Send(t.Context(), serve(t, s, true), func(done, _ int64) { least = min(least, done) }); err != nil {
		t.Fatal(err)
	}
	if least < 3_000_000 {
		t.Errorf("began again at byte %d", least)
	}
	check(t, s, p.ID, files)
}

// Several users may send the same files at the same time.
func TestSendTogether(t *testing.T) {
	files := map[string]string{}
	for i := range 300 {
		files[fmt.Sprintf("%d.png", i)] = strings.Repeat("x", i)
	}
	p, s := pack(t, files), newStore(t, 0)
	to := serve(t, s, true)
	var users errgroup.Group
	for range 8 {
		users.Go(func() error {
			_, err := p.Send(t.Context(), to, func(int64, int64) {})
			return err
		})
	}
	if err := users.Wait(); err != nil {
		t.Fatal(err)
	}
	check(t, s, p.ID, files)
}

// A user whose copy of a file has changed does not damage that of another one, who sends it at the same time.
func TestChangedCopy(t *testing.T) {
	p, s := pack(t, map[string]string{"t.csv": "12345678"}), newStore(t, 0)
	f := p.files[0]
	write := func(offset int64, text string, want error) {
		t.Helper()
		if err := s.write(t.Context(), f, offset, []byte(text)); !errors.Is(err, want) {
			t.Errorf("%q at %d: %v, want %v", text, offset, err, want)
		}
	}
	if _, err := s.expect(t.Context(), p.files[:1]); err != nil {
		t.Fatal(err)
	}
	write(0, "1234", nil)
	write(0, "xxxx", nil) // has arrived already
	write(2, "xx56", nil)
	write(6, "78", nil)
	if !s.HasFile(f) {
		t.Error("the file is not there")
	}
	write(4, "xxxx", nil)
	if text, err := os.ReadFile(s.path("files", f.SHA256)); string(text) != "12345678" {
		t.Errorf("the file has %q, %v", text, err)
	}
	if len(s.writers) > 0 {
		t.Errorf("%d locks are left", len(s.writers))
	}
}

// A file that is not what its hash says is not used, and can be sent again.
func TestChangedFiles(t *testing.T) {
	files := map[string]string{"t.csv": "1234"}
	p := pack(t, files)
	s := newStore(t, 0)
	to := serve(t, s, true)
	path := p.paths[p.files[0].SHA256]
	for text, want := range map[string]string{"12": "changed while", "4321": ErrDiffers.Error()} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := send(t, p, to); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
	if err := os.WriteFile(path, []byte("1234"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := send(t, p, to); err != nil {
		t.Fatal(err)
	}
	check(t, s, p.ID, files)
	// Another machine whose copy is damaged does no harm either.
	damaged := newStore(t, 0)
	if err := damaged.Fetch(t.Context(), p.ID, []Source{{"c1", to}}, time.Minute); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(damaged.path("files", p.files[0].SHA256), []byte("9999"), 0o600); err != nil {
		t.Fatal(err)
	}
	worker := newStore(t, 0)
	if err := worker.Fetch(t.Context(), p.ID, []Source{{"w1", serve(t, damaged, false)}}, 0); !errors.Is(err, ErrAbsent) || damaged.HasFile(p.files[0]) {
		t.Errorf("damaged: %v", err)
	}
	if err := worker.Fetch(t.Context(), p.ID, []Source{{"w1", serve(t, damaged, false)}, {"c1", to}}, time.Minute); err != nil {
		t.Error(err)
	}
	check(t, worker, p.ID, files)
}

// A store removes what was used least recently, but nothing that a job needs.
func TestRoom(t *testing.T) {
	var parcels []*Upload
	for _, c := range "abcd" {
		parcels = append(parcels, pack(t, map[string]string{"t": strings.Repeat(string(c), 10_000)}))
	}
	s := newStore(t, 25_000, parcels[0].ID)
	to := serve(t, s, true)
	for i, p := range parcels[:3] {
		if _, err := send(t, p, to); err != nil {
			t.Fatal(err)
		}
		old := time.Now().Add(time.Duration(i-10) * time.Hour)
		for _, f := range p.files {
			if err := os.Chtimes(s.path("files", f.SHA256), old, old); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, want := range []bool{true, false, true} {
		if s.Has(parcels[i].ID) != want {
			t.Errorf("upload %d: kept is %v", i, !want)
		}
	}
	open, err := s.Open(t.Context(), parcels[2].ID)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := send(t, parcels[3], to); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "unfinished jobs") {
		t.Errorf("with all in use: %v", err)
	}
	if err := open.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := send(t, parcels[3], to); err != nil || s.Has(parcels[2].ID) {
		t.Errorf("after one is closed: %v", err)
	}
	for _, limit := range []int64{-1, 5000} {
		if _, err := send(t, parcels[0], serve(t, newStore(t, limit), true)); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("limit %d: %v", limit, err)
		}
	}
}

// Files that do not fit on the disk leave nothing there, and can be sent again.
func TestFullDisk(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	p := pack(t, map[string]string{"a": "12", "b": "1234"})
	s := newStore(t, 0)
	part := s.path("parts", p.files[1].SHA256)
	if err := os.Symlink("/dev/full", part); err != nil {
		t.Fatal(err)
	}
	to := serve(t, s, true)
	if _, err := send(t, p, to); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "free space") {
		t.Errorf("on a full disk: %v", err)
	}
	if _, err := os.Lstat(part); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the part is still there: %v", err)
	}
	if n := s.Used(); n > 0 {
		t.Errorf("%d bytes are still there", n)
	}
	if _, err := send(t, p, to); err != nil {
		t.Error(err)
	}
}

// Data that nobody has are reported, after timeout.
func TestAbsent(t *testing.T) {
	p := pack(t, map[string]string{"t": "1"})
	s := newStore(t, 0)
	if err := s.Fetch(t.Context(), p.ID, []Source{{"w1", serve(t, newStore(t, 0), false)}}, 0); !errors.Is(err, ErrAbsent) {
		t.Error(err)
	}
	if _, err := s.Open(t.Context(), p.ID); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
	for _, id := range []string{"", "sha256:", "sha256:12:3", p.ID + "0000000000", strings.Replace(p.ID, "sha256:", "sha256:../", 1)} {
		if err := s.Fetch(t.Context(), id, nil, 0); err == nil || errors.Is(err, ErrAbsent) {
			t.Errorf("%q: %v", id, err)
		}
	}
}

// Uploads that are admitted at the same time fit into the limit together.
func TestConcurrentUploadsKeepTheLimit(t *testing.T) {
	const limit = 1000
	s := newStore(t, limit)
	file := func(letter string) (File, []byte) {
		data := []byte(strings.Repeat(letter, 400))
		return File{fmt.Sprintf("%x", sha256.Sum256(data)), 400}, data
	}
	old, data := file("a")
	if err := s.Put(t.Context(), old, bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(s.path("files", old.SHA256), time.Unix(1, 0), time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	for _, letter := range []string{"b", "b", "c"} { // asking twice reserves once
		f, _ := file(letter)
		if _, err := s.expect(t.Context(), []File{f}); err != nil || s.HasFile(old) != (letter == "b") {
			t.Fatalf("%s: %v; the old file is kept: %t", letter, err, s.HasFile(old))
		}
	}
	for _, letter := range []string{"b", "c"} {
		f, data := file(letter)
		if err := s.write(t.Context(), f, 0, data); err != nil {
			t.Fatal(err)
		}
	}
	if used := s.Used(); used > limit || s.Room() != limit {
		t.Errorf("%d of %d bytes are used, with room for %d after eviction", used, limit, s.Room())
	}
}
