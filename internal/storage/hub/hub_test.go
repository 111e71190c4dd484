package hub

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

const (
	commit  = "0123456789abcdef0123456789abcdef01234567"
	weights = "model.safetensors"
)

// mock is a hub with the model a/b, and a CDN on another port that serves its weights.
type mock struct {
	hub, cdn *httptest.Server
	files    map[string][]byte
	cache    string
	fault    func(n int, w http.ResponseWriter, r *http.Request) bool // may answer the CDN's n-th request

	mu        sync.Mutex
	intercept func(http.ResponseWriter, *http.Request) bool // may answer a request to the hub
	requests  int
	ranges    []string
	cdnTokens string
}

func newMock(t *testing.T) *mock {
	m := &mock{cache: t.TempDir(), files: map[string][]byte{
		"config.json": []byte("{}"), "1_Pooling/a b.json": []byte("[]"), "empty": {}, weights: bytes.Repeat([]byte("0123456789"), 100),
	}}
	m.hub, m.cdn = httptest.NewServer(http.HandlerFunc(m.serveHub)), httptest.NewServer(http.HandlerFunc(m.serveCDN))
	t.Cleanup(m.hub.Close)
	t.Cleanup(m.cdn.Close)
	return m
}

func (m *mock) serveHub(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	m.requests++
	answered := m.intercept != nil && m.intercept(w, r)
	m.mu.Unlock()
	if answered {
		return
	}
	repo, rest, _ := strings.Cut(r.URL.Path[1:], "/resolve/")
	revision, name, _ := strings.Cut(rest, "/")
	fail := func(status int, code string) {
		w.Header().Set("X-Error-Code", code)
		w.WriteHeader(status)
	}
	switch {
	case repo == "a/renamed":
		http.Redirect(w, r, "/a/gated/resolve/"+rest, http.StatusTemporaryRedirect)
	case repo == "a/gated" && r.Header.Get("Authorization") != "Bearer secret":
		fail(401, "GatedRepo")
	case repo == "a/private":
		fail(401, "")
	case repo == "a/latest": // a mirror that ignores revisions
		w.Header().Set("X-Repo-Commit", commit)
	case repo == "a/mirrored":
		fail(404, "")
	case repo != "a/b" && repo != "a/gated":
		fail(401, "RepoNotFound")
	case revision != commit && (revision != "main" || r.Method != http.MethodHead):
		fail(404, "RevisionNotFound")
	default:
		w.Header().Set("X-Repo-Commit", commit)
		data, ok := m.files[name]
		if !ok {
			fail(404, "EntryNotFound")
		} else if name == weights {
			w.Header().Set("X-Linked-Etag", fmt.Sprintf(`"%x"`, sha256.Sum256(data)))
			w.Header().Set("X-Linked-Size", fmt.Sprint(len(data)))
			http.Redirect(w, r, m.cdn.URL, http.StatusFound)
		} else {
			w.Header().Set("Etag", fmt.Sprintf(`W/"%x"`, sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(data), data))))
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
		}
	}
}

func (m *mock) serveCDN(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	n := len(m.ranges)
	m.ranges = append(m.ranges, r.Header.Get("Range"))
	m.cdnTokens += r.Header.Get("Authorization")
	m.mu.Unlock()
	if m.fault == nil || !m.fault(n, w, r) {
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(m.files[weights]))
	}
}

func (m *mock) client(t *testing.T, cfg Config) *Client {
	t.Helper()
	cfg.CacheDir, cfg.Endpoint, cfg.Backoff = m.cache, m.hub.URL, time.Microsecond
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (m *mock) blob() string {
	return filepath.Join(m.cache, "models--a--b", "blobs", fmt.Sprintf("%x", sha256.Sum256(m.files[weights])))
}

// fetch fetches a file and checks its content.
func (m *mock) fetch(ctx context.Context, c *Client, ref Ref, name string) error {
	s, err := c.Resolve(ctx, ref)
	if err != nil {
		return err
	}
	path, err := s.Fetch(ctx, name)
	if err != nil {
		return err
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, m.files[name]) {
		return fmt.Errorf("%s has %q (%v)", path, got, err)
	}
	return nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestParseRef(t *testing.T) {
	for _, s := range []string{"hf://a/b", "hf://gpt2", "hf://timm/resnet18.a1_in1k@v1.0", "hf://a/b@refs/pr/1"} {
		if ref, err := ParseRef(s); err != nil || ref.String() != s {
			t.Errorf("%s: %v, %v", s, ref, err)
		}
	}
	for _, s := range []string{"a/b", "hf://", "hf://a/", "hf://a/b/c", "hf://../b", "hf://a--b/c", "hf://a/b@", "hf://a/b@../x", "hf://a/b?x"} {
		if _, err := ParseRef(s); err == nil {
			t.Errorf("%s is accepted", s)
		}
	}
}

func TestConfigFromEnv(t *testing.T) {
	home := t.TempDir()
	check(t, replaceFile(filepath.Join(home, "hf", "token"), []byte("stored\n")))
	for _, c := range []struct {
		env          map[string]string
		cache, token string
		offline      bool
	}{
		{map[string]string{"HOME": home, "HF_HUB_OFFLINE": "0"}, ".cache/huggingface/hub", "", false},
		{map[string]string{"HOME": home, "HF_HOME": "~/hf", "HF_HUB_OFFLINE": "True"}, "hf/hub", "stored", true},
		{map[string]string{"HOME": home, "TRANSFORMERS_OFFLINE": "1"}, ".cache/huggingface/hub", "", true},
		{map[string]string{"HOME": home, "TRANSFORMERS_OFFLINE": "1", "HF_HUB_OFFLINE": "0"}, ".cache/huggingface/hub", "", false},
		{map[string]string{"HF_HOME": home + "/hf", "HF_HUB_CACHE": home, "HF_TOKEN": "set"}, "", "set", false},
	} {
		got := ConfigFromEnv(func(name string) string { return c.env[name] })
		if got.CacheDir != filepath.Join(home, c.cache) || got.Token != c.token || got.Offline != c.offline {
			t.Errorf("%v: %+v", c.env, got)
		}
	}
}

func TestCacheLayout(t *testing.T) {
	for name, answer := range map[string]error{"made": nil, "refused": errors.ErrUnsupported, "ignored": nil} {
		t.Run("symlinks are "+name, func(t *testing.T) {
			m := newMock(t)
			var last Progress
			c := m.client(t, Config{Progress: func(p Progress) { last = p }})
			symlinks := name == "made"
			if symlinks {
				tier.Symlink(t, "target", filepath.Join(t.TempDir(), "probe"))
			} else {
				c.symlink = func(string, string) error { return answer }
			}
			for _, name := range []string{"empty", "1_Pooling/a b.json", weights} {
				check(t, m.fetch(t.Context(), c, Ref{Repo: "a/b"}, name))
			}

			ref, _ := os.ReadFile(filepath.Join(m.cache, "models--a--b", "refs", "main"))
			target, _ := os.Readlink(filepath.Join(m.cache, "models--a--b", "snapshots", commit, weights))
			if string(ref) != commit || isFile(m.blob()) != symlinks || symlinks && target != filepath.Join("../../blobs", filepath.Base(m.blob())) {
				t.Errorf("ref %q, link %q", ref, target)
			}
			if last != (Progress{"a/b", weights, 1000, 1000}) {
				t.Errorf("last progress: %+v", last)
			}
		})
	}
}

func TestCachedModelsNeedNoNetwork(t *testing.T) {
	m, ctx := newMock(t), t.Context()
	s, err := m.client(t, Config{}).Resolve(ctx, Ref{Repo: "a/b"})
	check(t, err)
	_, err = s.Fetch(ctx, weights)
	check(t, err)
	if _, err := s.Fetch(ctx, "absent"); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("an absent file: %v", err)
	}
	before := m.requests
	offline := m.client(t, Config{Offline: true})
	check(t, m.fetch(ctx, m.client(t, Config{}), s.Ref(), weights))
	check(t, m.fetch(ctx, offline, Ref{Repo: "a/b"}, weights))
	if _, err := s.Fetch(ctx, "absent"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an absent file: %v", err)
	}
	if err := m.fetch(ctx, offline, Ref{Repo: "a/other"}, weights); !errors.Is(err, ErrUnavailable) {
		t.Errorf("offline, another model: %v", err)
	}
	if m.requests != before {
		t.Errorf("%d requests", m.requests-before)
	}

	m.hub.Close()
	notice := ""
	check(t, m.fetch(ctx, m.client(t, Config{Notice: func(s string) { notice = s }}), Ref{Repo: "a/b"}, weights))
	if !strings.Contains(notice, commit) {
		t.Errorf("notice %q", notice)
	}
	if _, err := s.Fetch(ctx, "config.json"); !errors.Is(err, ErrUnavailable) || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an outage must not make an optional file absent: %v", err)
	}
}

func TestErrorsSayWhatToDo(t *testing.T) {
	m := newMock(t)
	for _, c := range []struct {
		ref  Ref
		want error
		text string
	}{
		{Ref{Repo: "a/gated"}, ErrAccess, "accept its terms"},
		{Ref{Repo: "a/private"}, ErrAccess, "HF_TOKEN"},
		{Ref{Repo: "a/typo"}, ErrNotFound, "check the name"},
		{Ref{Repo: "a/mirrored"}, ErrNotFound, "check the name"},
		{Ref{"a/latest", strings.Repeat("f", 40)}, ErrNotFound, "instead"},
		{Ref{"a/b", "v9"}, ErrNotFound, "check the revision"},
	} {
		if _, err := m.client(t, Config{}).Resolve(t.Context(), c.ref); !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%v: %v", c.ref, err)
		}
	}
}

func TestTokenStaysOnTheHub(t *testing.T) {
	m := newMock(t)
	check(t, m.fetch(t.Context(), m.client(t, Config{Token: "secret"}), Ref{Repo: "a/renamed"}, weights))
	if len(m.ranges) != 1 || m.cdnTokens != "" {
		t.Errorf("the CDN got %d requests and the token %q", len(m.ranges), m.cdnTokens)
	}
}

func TestNamesStayInTheSnapshot(t *testing.T) {
	m := newMock(t)
	for _, name := range []string{"", ".", "../x", "a/../../x", "/x", `..\x`, "C:x"} {
		if err := m.fetch(t.Context(), m.client(t, Config{}), Ref{Repo: "a/b"}, name); err == nil || !strings.Contains(err.Error(), "not a path inside") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestDownloadsRecover(t *testing.T) {
	for name, c := range map[string]struct {
		partial string // left by an earlier run
		first   func(w http.ResponseWriter, r *http.Request)
		ranges  []string
	}{
		"resumed":        {partial: "01234", ranges: []string{"bytes=5-"}},
		"damaged":        {partial: "xxxxx", ranges: []string{"bytes=5-", ""}},
		"too long":       {partial: strings.Repeat("x", 1001), ranges: []string{""}},
		"overloaded":     {"", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(503) }, []string{"", ""}},
		"cut":            {"", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "012") }, []string{"", "bytes=3-"}},
		"ignores ranges": {"01234", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "01") }, []string{"bytes=5-", "bytes=2-"}},
	} {
		m := newMock(t)
		check(t, replaceFile(m.blob()+".incomplete", []byte(c.partial)))
		m.fault = func(n int, w http.ResponseWriter, r *http.Request) bool {
			if n > 0 || c.first == nil {
				return false
			}
			c.first(w, r)
			return true
		}
		if err := m.fetch(t.Context(), m.client(t, Config{}), Ref{Repo: "a/b"}, weights); err != nil || !slices.Equal(m.ranges, c.ranges) {
			t.Errorf("%s: ranges %q, %v", name, m.ranges, err)
		}
	}
}

func TestStalledDownloadEnds(t *testing.T) {
	m := newMock(t)
	m.fault = func(_ int, w http.ResponseWriter, r *http.Request) bool {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		return true
	}
	err := m.fetch(t.Context(), m.client(t, Config{StallTimeout: 10 * time.Millisecond, Attempts: 2}), Ref{Repo: "a/b"}, weights)
	if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "no data for") {
		t.Error(err)
	}
}

func TestCorruptDownloadIsNotCached(t *testing.T) {
	m := newMock(t)
	m.fault = func(_ int, w http.ResponseWriter, _ *http.Request) bool {
		_, err := w.Write(make([]byte, 1000))
		return err == nil
	}
	err := m.fetch(t.Context(), m.client(t, Config{}), Ref{Repo: "a/b"}, weights)
	if left, _ := os.ReadDir(filepath.Dir(m.blob())); !errors.Is(err, errChecksum) || len(left) > 0 {
		t.Errorf("%v; blobs %v", err, left)
	}
}

func TestDamagedWeightsInTheCacheAreRefused(t *testing.T) {
	m := newMock(t)
	c, ref := m.client(t, Config{}), Ref{Repo: "a/b"}
	check(t, m.fetch(t.Context(), c, ref, weights))
	check(t, m.fetch(t.Context(), c, ref, weights))
	if !isFile(m.blob()) {
		t.Skip("the cache has no symbolic links")
	}

	damaged := bytes.Clone(m.files[weights])
	damaged[500] ^= 1
	check(t, os.WriteFile(m.blob(), damaged, 0o600))
	if err := m.fetch(t.Context(), c, ref, weights); err == nil || !strings.Contains(err.Error(), filepath.Base(m.blob())) {
		t.Errorf("got %v, want the file to delete", err)
	}

	check(t, os.Remove(m.blob()))
	check(t, m.fetch(t.Context(), c, ref, weights))
}

// From version 1.32 on, huggingface_hub moves a large blob to a shared store, where its name is not its SHA-256.
func TestWeightsInTheSharedStoreAreVerified(t *testing.T) {
	m := newMock(t)
	c, ref := m.client(t, Config{}), Ref{Repo: "a/b"}
	check(t, m.fetch(t.Context(), c, ref, weights))
	if !isFile(m.blob()) {
		t.Skip("the cache has no symbolic links")
	}

	xetHash := strings.Repeat("ab", 32)
	shared := filepath.Join(c.cfg.CacheDir, "blobs", "ab", xetHash)
	check(t, os.MkdirAll(filepath.Dir(shared), 0o700))
	check(t, os.Rename(m.blob(), shared))
	check(t, os.Symlink("../../blobs/ab/"+xetHash, m.blob()))
	check(t, m.fetch(t.Context(), c, ref, weights))

	snapshot, err := c.Resolve(t.Context(), ref)
	check(t, err)
	file := filepath.Join(snapshot.Dir, weights)
	inOtherCache := filepath.Join(t.TempDir(), weights)
	check(t, os.Symlink(file, inOtherCache))
	check(t, checkBlob(t.Context(), inOtherCache))

	// The relative link is reached through a link to its folder, which lies at another depth.
	otherSnapshot, alias := filepath.Join(c.cfg.CacheDir, "other", "snapshot"), filepath.Join(c.cfg.CacheDir, "alias")
	relative, err := filepath.Rel(otherSnapshot, file)
	check(t, err)
	check(t, os.MkdirAll(otherSnapshot, 0o700))
	check(t, os.Symlink(relative, filepath.Join(otherSnapshot, weights)))
	check(t, os.Symlink(otherSnapshot, alias))
	check(t, checkBlob(t.Context(), filepath.Join(alias, weights)))

	damaged := bytes.Clone(m.files[weights])
	damaged[500] ^= 1
	check(t, os.WriteFile(shared, damaged, 0o600))
	refused := func(how string, err error) {
		if err == nil || !strings.Contains(err.Error(), xetHash) {
			t.Errorf("%s: got %v, want the shared file to delete", how, err)
		}
	}
	refused("in the snapshot", m.fetch(t.Context(), c, ref, weights))
	refused("through another cache", checkBlob(t.Context(), inOtherCache))
	refused("through a relative link", checkBlob(t.Context(), filepath.Join(alias, weights)))
	check(t, os.Remove(file))
	refused("when a snapshot gets its link", m.fetch(t.Context(), c, ref, weights))

	check(t, os.Remove(shared))
	check(t, m.fetch(t.Context(), c, ref, weights))
}

func TestConcurrentClientsDownloadOnce(t *testing.T) {
	m := newMock(t)
	var wg sync.WaitGroup
	errs := make([]error, 4)
	for i := range errs {
		c := m.client(t, Config{})
		wg.Go(func() { errs[i] = m.fetch(t.Context(), c, Ref{Repo: "a/b"}, weights) })
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil || len(m.ranges) != 1 {
		t.Errorf("%d downloads, %v", len(m.ranges), err)
	}
}
