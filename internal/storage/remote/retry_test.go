package remote

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetry(t *testing.T) {
	for _, c := range []struct {
		status     int
		retryAfter string
		calls      int
		min, max   time.Duration
	}{
		{401, "", 1, 0, 0},
		{503, "", tries, 3 * time.Second, 4500 * time.Millisecond},
		{429, "10", tries, 40 * time.Second, 40 * time.Second},
		{429, "Fri, 01 Jan 2100 00:00:00 GMT", tries, 4 * maxRetryAfter, 4 * maxRetryAfter},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, calls := time.Now(), 0
			err := withRetries(t.Context(), func() error {
				calls++
				return statusError(&http.Response{StatusCode: c.status, Header: http.Header{"Retry-After": {c.retryAfter}}})
			})
			if took := time.Since(began); err == nil || calls != c.calls || took < c.min || took > c.max {
				t.Errorf("%+v: %d calls in %s, %v", c, calls, took, err)
			}
		})
	}
}

// busyServer answers each request with 503 the first time. Its bucket "north" is in eu-north-1.
func busyServer(t *testing.T) (address string) {
	var seen sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if _, again := seen.LoadOrStore(r.Method+r.URL.String(), true); !again {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		switch {
		case strings.HasPrefix(r.URL.Path, "/north/") && !strings.Contains(r.Header.Get("Authorization"), "/eu-north-1/"):
			w.Header().Set("X-Amz-Bucket-Region", "eu-north-1")
			w.WriteHeader(http.StatusMovedPermanently)
		case r.Method != http.MethodPut:
			http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader("content"))
		case !bytes.Contains(body, []byte("content")):
			t.Errorf("PUT of %q", body)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestBusyWebServer(t *testing.T) {
	t.Parallel()
	path, err := (&Copies{Dir: t.TempDir()}).Get(t.Context(), busyServer(t)+"/a")
	if text, _ := os.ReadFile(path); err != nil || string(text) != "content" {
		t.Errorf("%q, %v", text, err)
	}
}

func TestBusyBucketInAnotherRegion(t *testing.T) {
	setProfiles(t, "")
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "key")
	for _, region := range []string{"", "us-east-1"} {
		t.Setenv("AWS_REGION", region)
		t.Setenv("AWS_ENDPOINT_URL", busyServer(t))
		path, err := (&Copies{Dir: t.TempDir()}).Get(t.Context(), "s3://north/a")
		if text, _ := os.ReadFile(path); err != nil || string(text) != "content" {
			t.Errorf("region %q: %q, %v", region, text, err)
		}
		if err := put(t.Context(), "s3://north/b", strings.NewReader("content"), 7); err != nil {
			t.Errorf("region %q: %v", region, err)
		}
	}
}
