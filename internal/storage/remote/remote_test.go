package remote

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/lockstep-ml/lockstep/internal/storage/remote/s3test"
)

// site serves one file, and breaks off the first transfers in the middle.
type site struct {
	content atomic.Pointer[string]
	changed time.Time
	breaks  atomic.Int32 // transfers that still break
	sent    atomic.Int64 // bytes
	refuses bool         // answers 405 to HEAD
}

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text := *s.content.Load()
	switch {
	case r.URL.Path != "/sets/train.csv":
		http.NotFound(w, r)
		return
	case r.Method == http.MethodHead && s.refuses:
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	case r.Method == http.MethodGet && s.breaks.Add(-1) >= 0:
		w.Header().Set("Last-Modified", s.changed.Format(http.TimeFormat))
		w.Header().Set("Content-Length", strconv.Itoa(len(text)))
		n, _ := io.WriteString(w, text[:len(text)/2])
		s.sent.Add(int64(n))
		panic(http.ErrAbortHandler)
	}
	count := &counter{w, r, &s.sent}
	http.ServeContent(count, r, "train.csv", s.changed, strings.NewReader(text))
}

type counter struct {
	http.ResponseWriter
	r    *http.Request
	sent *atomic.Int64
}

func (c *counter) Write(p []byte) (int, error) {
	c.sent.Add(int64(len(p)))
	return c.ResponseWriter.Write(p)
}

func TestWeb(t *testing.T) {
	t.Parallel() // it waits for the backoff
	text := strings.Repeat("1,2,3\n", 50000)
	s := &site{changed: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	s.content.Store(&text)
	server := httptest.NewServer(s)
	defer server.Close()
	copies := &Copies{Dir: t.TempDir()}
	get := func(want string, sent int) {
		t.Helper()
		s.sent.Store(0)
		path, err := copies.Get(t.Context(), Join(server.URL+"/sets/", "train.csv"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%s has %d bytes, want %d, %v", path, len(got), len(want), err)
		}
		// What is on its way when a transfer breaks may be sent twice.
		if got := int(s.sent.Load()); got < sent || got > sent+64<<10 {
			t.Errorf("%d bytes were sent, want %d", got, sent)
		}
	}
	s.breaks.Store(1)
	get(text, len(text)) // the second transfer continues the first
	get(text, 0)
	text2 := strings.Replace(text, "1", "7", 1)
	s.content.Store(&text2)
	s.changed = s.changed.Add(time.Second)
	get(text2, len(text))
	s.refuses = true
	get(text2, 0)
	s.changed = s.changed.Add(time.Second)
	get(text2, len(text))

	if _, err := copies.Get(t.Context(), server.URL+"/none"); !errors.Is(err, ErrAbsent) {
		t.Errorf("a missing file: %v", err)
	}
	s.refuses = false
	s.changed = s.changed.Add(time.Second)
	s.breaks.Store(tries)
	if _, err := copies.Get(t.Context(), server.URL+"/sets/train.csv"); err == nil {
		t.Error("a file that never arrives is there")
	}
}

// The page for a folder is not taken for data, whether the address ends with a slash or not.
func TestFolderOnTheWeb(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "pets"), 0o755), os.WriteFile(filepath.Join(dir, "pets", "1.png"), []byte("x"), 0o644)); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	copies := &Copies{Dir: t.TempDir()}
	for _, name := range []string{"/pets", "/pets/"} {
		if _, err := copies.Get(t.Context(), server.URL+name); !errors.Is(err, errFolder) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := copies.Get(t.Context(), server.URL+"/pets/1.png"); err != nil {
		t.Error(err)
	}
}

func TestLoginOnTheWeb(t *testing.T) {
	pages := http.NewServeMux()
	pages.Handle("/train.csv", http.RedirectHandler("/login?to=train.csv", http.StatusFound))
	pages.HandleFunc("/login", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Type", "text/html") })
	server := httptest.NewServer(pages)
	defer server.Close()
	copies := &Copies{Dir: t.TempDir()}
	if _, err := copies.Get(t.Context(), server.URL+"/train.csv"); err == nil || !strings.Contains(err.Error(), "login") {
		t.Error(err)
	}
}

func TestPlace(t *testing.T) {
	c := Copies{Dir: "/copies"}
	for address, want := range map[string]string{
		"https://host/a/b.csv":                   "/copies/https/host/a/b.csv",
		"http://host:80/../../etc":               "/copies/http/host_80/etc",
		"s3://bucket/digits/":                    "/copies/s3/bucket/digits",
		"https://host/a?x=1/..":                  "/copies/https/host+db9418896c18b9f7/a",
		"https://host/get?f=m.onnx":              "/copies/https/host+30131a8c73c9f386/get.onnx",
		"https://me:pw@host/a?X-Amz-Signature=1": "/copies/https/host/a",
		"https://..":                             "",
		"https:///etc":                           "",
		"https://host/a%00b":                     "",
		"s3://b/50%/a#1.png":                     "/copies/s3/b/50%/a#1.png",
	} {
		got, err := c.Place(address)
		if (err != nil) != (want == "") || got != filepath.FromSlash(want) {
			t.Errorf("Place(%s) = %s, %v, want %s", address, got, err, want)
		}
	}
}

// FuzzPlace: no address leads out of the folder.
func FuzzPlace(f *testing.F) {
	f.Add("https://host/../..")
	f.Add("s3://../x")
	f.Fuzz(func(t *testing.T, address string) {
		got, err := (&Copies{Dir: "/copies"}).Place(address)
		if rel, e := filepath.Rel("/copies", got); err == nil && (e != nil || !filepath.IsLocal(rel) || len(strings.Split(rel, string(filepath.Separator))) < 2) {
			t.Errorf("Place(%q) = %s", address, got)
		}
	})
}

// TestBucket uses versitygw, an S3 server, if it is installed.
func TestBucket(t *testing.T) {
	s3test.Start(t)
	folder := t.TempDir()
	big := bytes.Repeat([]byte("0123456789abcdef"), 1<<20+5) // more than one part
	for i, content := range [][]byte{big, []byte("b"), {}} {
		f, err := os.Create(filepath.Join(folder, "file"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Write(content); err != nil {
			t.Fatal(err)
		}
		if err := Put(t.Context(), fmt.Sprintf("s3://sets/digits/%d.bin", i), f); err != nil {
			t.Fatal(err)
		}
	}
	if err := Try(t.Context(), "s3://sets/digits/model"); err != nil {
		t.Error(err)
	}
	copies := &Copies{Dir: t.TempDir()}
	for range 2 {
		copies.done.Store(0)
		path, err := copies.Get(t.Context(), "s3://sets/digits")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(path, "0.bin")); err != nil || !bytes.Equal(got, big) {
			t.Errorf("0.bin has %d bytes, want %d, %v", len(got), len(big), err)
		}
		if files, err := os.ReadDir(path); len(files) != 3 || err != nil {
			t.Errorf("%d files, want 3, %v", len(files), err)
		}
	}
	b, err := newBucket(t.Context(), "s3://sets")
	if err != nil {
		t.Fatal(err)
	}
	if err := b.client.RemoveObject(t.Context(), "sets", "digits/1.bin", minio.RemoveObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	path, err := copies.Get(t.Context(), "s3://sets/digits")
	if files, e := os.ReadDir(path); len(files) != 2 || err != nil || e != nil {
		t.Errorf("%d files after one was removed, want 2, %v %v", len(files), err, e)
	}
	if copies.done.Load() != 0 {
		t.Errorf("%d bytes were copied again", copies.done.Load())
	}
	if _, err := copies.Get(t.Context(), "s3://sets/letters"); !errors.Is(err, ErrAbsent) {
		t.Errorf("a missing folder: %v", err)
	}
	if _, err := copies.Get(t.Context(), "s3://none/letters"); err == nil || !strings.Contains(err.Error(), "AWS_ENDPOINT_URL") {
		t.Errorf("a missing bucket: %v", err)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	if _, err := copies.Get(t.Context(), "s3://sets/digits"); err == nil || !strings.Contains(err.Error(), "AWS_SECRET_ACCESS_KEY") {
		t.Errorf("a wrong key: %v", err)
	}
}

// A series of files in S3 keeps the newest, and nothing of other series.
func TestFolder(t *testing.T) {
	s3test.Start(t)
	f := Folder("s3://sets/copies")
	if _, err := f.Newest(t.Context(), "a-1", t.TempDir()); !errors.Is(err, ErrAbsent) {
		t.Errorf("the newest of none: %v", err)
	}
	file, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteString("state"); err != nil {
		t.Fatal(err)
	}
	for _, at := range [][2]string{{"a-1", "01"}, {"a-1", "03"}, {"a-1", "02"}, {"a-10", "09"}} {
		if err := f.Put(t.Context(), at[0], at[1], file); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Prune(t.Context(), "a-1", 2); err != nil {
		t.Fatal(err)
	}
	if all, err := f.list(t.Context(), "a-1"); err != nil || !slices.Equal(all, []string{"s3://sets/copies/a-1/02", "s3://sets/copies/a-1/03"}) {
		t.Errorf("left are %v, %v", all, err)
	}
	path, err := f.Newest(t.Context(), "a-1", t.TempDir())
	if text, e := os.ReadFile(path); err != nil || string(text) != "state" || filepath.Base(path) != "03" {
		t.Errorf("the newest is %s with %q, %v %v", path, text, err, e)
	}
	for range 2 {
		if err := f.Prune(t.Context(), "a-1", 0); err != nil {
			t.Error(err)
		}
	}
	if _, err := f.Newest(t.Context(), "a-10", t.TempDir()); err != nil {
		t.Errorf("another series: %v", err)
	}
	for _, bad := range []Folder{"", "sets/copies", "https://sets/copies", "s3://"} {
		if err := bad.Check(); err == nil {
			t.Errorf("%q is a folder", bad)
		}
	}
}
