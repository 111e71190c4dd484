package hub

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// answer makes the hub answer the next n requests with a status and headers.
func (m *mock) answer(n, status int, header ...string) {
	m.setIntercept(func(w http.ResponseWriter, _ *http.Request) bool {
		if n--; n < 0 {
			return false
		}
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		return true
	})
}

func (m *mock) setIntercept(f func(http.ResponseWriter, *http.Request) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.intercept = f
}

// try fetches a file with a new client, and returns the notices.
func (m *mock) try(t *testing.T, cfg Config, ref Ref, name string) (notices string, err error) {
	cfg.Notice = func(s string) { notices += s + "\n" }
	err = m.fetch(t.Context(), m.client(t, cfg), ref, name)
	return notices, err
}

const always = 1 << 20

var (
	latest = Ref{Repo: "a/b"}
	pinned = Ref{"a/b", commit}
)

func TestCachedModelIsUsedWhenTheHubRefuses(t *testing.T) {
	m := newMock(t)
	check(t, m.fetch(t.Context(), m.client(t, Config{}), latest, weights))
	for status, code := range map[int]string{401: "GatedRepo", 403: "", 404: "", 407: "", 429: "", 200: "", 410: "RepoNotFound"} {
		m.answer(always, status, "X-Error-Code", code, "Retry-After", "300")
		if notices, err := m.try(t, Config{}, latest, weights); err != nil || !strings.Contains(notices, "using the cached commit") {
			t.Errorf("%d %s: %v, notices %q", status, code, err, notices)
		}
	}
	m.answer(always, 404, "X-Error-Code", "RevisionNotFound")
	if _, err := m.try(t, Config{}, latest, weights); !errors.Is(err, ErrNotFound) {
		t.Errorf("a deleted branch: %v", err)
	}
}

func plain404(matches func(path string) bool) func(http.ResponseWriter, *http.Request) bool {
	return func(w http.ResponseWriter, r *http.Request) bool {
		if matches(r.URL.Path) {
			w.WriteHeader(http.StatusNotFound)
		}
		return matches(r.URL.Path)
	}
}

func TestOnlyEntryNotFoundIsRemembered(t *testing.T) {
	m := newMock(t)
	check(t, m.fetch(t.Context(), m.client(t, Config{}), latest, "empty"))
	m.answer(1, 404)
	if notices, err := m.try(t, Config{}, pinned, "config.json"); err != nil || notices != "" {
		t.Errorf("one stray 404: %v, notices %q", err, notices)
	}
	for _, lost := range []string{weights, "/"} { // the hub fails for one file, or for all
		m.setIntercept(plain404(func(path string) bool { return strings.Contains(path, lost) }))
		if _, err := m.try(t, Config{}, pinned, weights); !errors.Is(err, ErrUnavailable) || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("404 for %s: %v", lost, err)
		}
	}
	m.setIntercept(plain404(func(path string) bool { return !strings.HasSuffix(path, "config.json") }))
	for _, offline := range []bool{false, true} { // a mirror answers so, and its users work offline too
		if notices, err := m.try(t, Config{Offline: offline}, pinned, weights); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(notices, "has no "+weights) {
			t.Errorf("offline %v: %v, notices %q", offline, err, notices)
		}
	}
	m.answer(0, 0)
	if _, err := m.try(t, Config{}, pinned, weights); err != nil {
		t.Errorf("after the hub has recovered: %v", err)
	}
}

// AutoModel leaves a cache without modules.json, whether the model has one or not.
func TestOfflineNeedsEvidenceOfAbsence(t *testing.T) {
	for _, c := range []struct {
		file, content  string
		absent, notice bool
	}{
		{"snapshots/" + commit + "/README.md", "", false, false},
		{".no_exist/" + commit + "/modules.json", "", true, false},
		{"trees/" + commit + ".json", `{"format_version": 1, "files": {"config.json": {"size": 2}}}`, true, false},
		{"trees/" + commit + ".json", `{"format_version": 1, "files": {"modules.json": {"size": 2}}}`, false, false},
		{"trees/" + commit + ".json", `{"format_version": 2, "files": {}}`, false, false},
		{"snapshots/" + commit + "/.gitattributes", "", true, true},
	} {
		m := newMock(t)
		check(t, m.fetch(t.Context(), m.client(t, Config{}), latest, weights))
		check(t, replaceFile(filepath.Join(m.cache, "models--a--b", c.file), []byte(c.content)))
		notices, err := m.try(t, Config{Offline: true}, latest, "modules.json")
		if errors.Is(err, fs.ErrNotExist) != c.absent || errors.Is(err, ErrUnavailable) == c.absent || (notices != "") != c.notice {
			t.Errorf("with %s %s: %v, notices %q", c.file, c.content, err, notices)
		}
	}
}

func TestRateLimitIsWaitedFor(t *testing.T) {
	for _, c := range []struct {
		header []string
		wait   time.Duration // 0 if it is too long
	}{
		{[]string{"RateLimit", `"resolvers";r=0;t=20`, "Retry-After", "5"}, 21 * time.Second},
		{[]string{"RateLimit", `"resolvers";r=7;t=20`, "Retry-After", "5"}, 6 * time.Second},
		{[]string{"Retry-After", "86400"}, 0},
	} {
		m := newMock(t)
		m.answer(1, 429, c.header...)
		var notice string
		var waited time.Duration
		client := m.client(t, Config{Notice: func(s string) { notice = s }})
		client.sleep = func(_ context.Context, d time.Duration) error { waited += d; return nil }
		err := m.fetch(t.Context(), client, latest, weights)
		if c.wait == 0 && strings.Contains(fmt.Sprint(err), "try again in 24h") && waited == 0 {
			continue
		}
		if err != nil || waited != c.wait || !strings.Contains(notice, "waiting "+c.wait.String()) {
			t.Errorf("%q: waited %v, %v, notice %q", c.header, waited, err, notice)
		}
	}
}

func TestRedirectWithinTheHub(t *testing.T) {
	m := newMock(t)
	m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		switch data := m.files[weights]; {
		case r.URL.Path == "/files/1":
			_, _ = w.Write(data)
		case strings.HasSuffix(r.URL.Path, weights):
			w.Header().Set("X-Repo-Commit", commit)
			w.Header().Set("X-Linked-Etag", fmt.Sprintf("%x", sha256.Sum256(data)))
			http.Redirect(w, r, "/files/1", http.StatusFound)
		default:
			return false
		}
		return true
	}
	check(t, m.fetch(t.Context(), m.client(t, Config{}), latest, weights))
}

func TestRepositoryWithSHA256(t *testing.T) {
	m, long := newMock(t), strings.Repeat("b", 64)
	m.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		data := m.files[filepath.Base(r.URL.Path)]
		sum := sha256.Sum256(fmt.Appendf(nil, "blob %d\x00%s", len(data), data))
		if strings.HasSuffix(r.URL.Path, weights) {
			sum = sha256.Sum256(data)
		}
		w.Header().Set("X-Repo-Commit", long)
		w.Header().Set("Etag", fmt.Sprintf(`"%x"`, sum))
		_, err := w.Write(data)
		return err == nil
	}
	check(t, m.fetch(t.Context(), m.client(t, Config{}), latest, "config.json"))
	check(t, m.fetch(t.Context(), m.client(t, Config{}), Ref{"a/b", long}, weights))
	if !(Ref{"a/b", long}).Pinned() {
		t.Error("a commit of 64 digits does not pin")
	}
}
