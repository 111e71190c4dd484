package remote

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// serveTeamFolder replaces the bucket of serveRole by one in which the role may only use the keys "team/*". As in AWS,
// a role that may not list the whole bucket gets status 403 for an object that does not exist.
func serveTeamFolder(t *testing.T) (uploads *atomic.Int32) {
	uploads = new(atomic.Int32)
	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		prefix := r.URL.Query().Get("prefix")
		switch {
		case r.Method == http.MethodPut && strings.HasPrefix(r.URL.Path, "/bucket/team/"):
			uploads.Add(1)
		case r.URL.Path == "/bucket/team/a.csv":
			http.ServeContent(w, r, "a.csv", time.Unix(1e9, 0), strings.NewReader("x,y"))
		case prefix == "team/":
			fmt.Fprint(w, `<ListBucketResult><Contents><Key>team/a.csv</Key><Size>3</Size>
				<LastModified>2001-09-09T01:46:40Z</LastModified></Contents></ListBucketResult>`)
		case strings.HasPrefix(prefix, "team/"):
			fmt.Fprint(w, `<ListBucketResult></ListBucketResult>`)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(s3.Close)
	t.Setenv("AWS_ENDPOINT_URL", s3.URL)
	return uploads
}

func TestRoleThatIsLimitedToAFolder(t *testing.T) {
	serveRole(t, time.Now().Add(time.Hour))("valid-pod")
	serveTeamFolder(t)

	for _, address := range []string{"s3://bucket/team/", "s3://bucket/team"} {
		dir, err := (&Copies{Dir: t.TempDir()}).Get(t.Context(), address)
		if err != nil {
			t.Fatalf("%s: %v", address, err)
		}
		if text, err := os.ReadFile(filepath.Join(dir, "a.csv")); string(text) != "x,y" {
			t.Errorf("%s: a.csv has %q, %v", address, text, err)
		}
	}

	if _, err := Folder("s3://bucket/team").Newest(t.Context(), "new-job", t.TempDir()); !errors.Is(err, ErrAbsent) {
		t.Errorf("a job without checkpoints: %v, want ErrAbsent", err)
	}
	if _, err := download(t, "s3://bucket/other"); err == nil || !strings.Contains(err.Error(), testRole) {
		t.Errorf("a folder that the role may not read: %v", err)
	}
}

func TestUploadSurvivesErrorsOfTheTokenService(t *testing.T) {
	const answer = `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Code>%s</Code></Error></ErrorResponse>`
	for name, fault := range map[string]struct {
		request int32
		status  int
		body    string
	}{
		"throttling":            {1, http.StatusBadRequest, fmt.Sprintf(answer, "Throttling")},
		"the page of a proxy":   {1, http.StatusBadGateway, "bad gateway"},
		"when keys are renewed": {2, http.StatusServiceUnavailable, fmt.Sprintf(answer, "ServiceUnavailable")},
	} {
		t.Run(name, func(t *testing.T) {
			serveRole(t, time.Now().Add(-time.Hour))("valid-pod") // Each request must renew the keys.
			uploads := serveTeamFolder(t)
			sts, err := url.Parse(os.Getenv("AWS_ENDPOINT_URL_STS"))
			if err != nil {
				t.Fatal(err)
			}

			var requests atomic.Int32
			faulty := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if requests.Add(1) == fault.request {
					http.Error(w, fault.body, fault.status)
					return
				}
				httputil.NewSingleHostReverseProxy(sts).ServeHTTP(w, r)
			}))
			t.Cleanup(faulty.Close)
			t.Setenv("AWS_ENDPOINT_URL_STS", faulty.URL)

			if err := put(t.Context(), "s3://bucket/team/model", strings.NewReader("weights"), 7); err != nil {
				t.Fatal(err)
			}
			if n := uploads.Load(); n != 1 {
				t.Errorf("the bucket got %d uploads, want 1", n)
			}
			if n := requests.Load(); n <= fault.request {
				t.Errorf("the token service got only %d requests, so the fault was not followed by a retry", n)
			}
		})
	}
}
