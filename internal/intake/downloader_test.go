package intake

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"testing"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
)

const (
	slowContent  = "weights"
	slowQuestion = "hf://o/m\x00model.safetensors"
)

// slowDownloader returns the context of a Downloader whose hub sends slowContent one byte at a time. The hub calls the
// callback between two bytes.
func slowDownloader(t *testing.T, between func(context.Context)) context.Context {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Repo-Commit", hubtest.Commit)
		w.Header().Set("Etag", fmt.Sprintf(`"%x"`, sha256.Sum256([]byte(slowContent))))
		w.Header().Set("Content-Length", strconv.Itoa(len(slowContent)))
		for i := 0; r.Method == http.MethodGet && i < len(slowContent); i++ {
			if i > 0 {
				between(r.Context())
			}
			fmt.Fprint(w, slowContent[i:i+1])
			w.(http.Flusher).Flush()
		}
	}))
	t.Cleanup(server.Close)
	t.Setenv("HF_ENDPOINT", server.URL)
	t.Setenv("HF_HUB_OFFLINE", "0")

	store, err := blobstore.NewStore(t.TempDir(), 1<<20, nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, d, err := NewDownloader(t.Context(), store, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	return ctx
}

func checkSlowDownload(ctx context.Context, t *testing.T) {
	t.Helper()
	path, err := child.Ask(ctx, []byte(slowQuestion))
	if err != nil {
		t.Fatal(err)
	}
	if content, err := os.ReadFile(string(path)); string(content) != slowContent {
		t.Errorf("got %q and %v, want %q", content, err, slowContent)
	}
}

// The timer of --prepare-timeout belongs to the context of the question, and not to the context of the Downloader.
func TestSlowDownloadKeepsItsChildProcessAlive(t *testing.T) {
	advanced := make(chan struct{}, 1)
	ctx := slowDownloader(t, func(request context.Context) {
		select {
		case <-advanced:
		case <-request.Done():
			t.Error("a byte has arrived, but the download did not report progress")
		}
	})

	checkSlowDownload(progress.With(ctx, func(string, int64, int64) {
		select {
		case advanced <- struct{}{}:
		default:
		}
	}), t)
}

func TestRestartedChildProcessRepeatsItsDownload(t *testing.T) {
	killed, kill := context.WithCancel(t.Context())
	ctx := slowDownloader(t, func(request context.Context) {
		if killed.Err() == nil {
			kill()
			<-request.Done()
		}
	})

	first, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(killed, cancel)
	if _, err := child.Ask(first, []byte(slowQuestion)); err == nil {
		t.Fatal("the download was not interrupted")
	}
	checkSlowDownload(ctx, t)
}
