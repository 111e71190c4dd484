package remote

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestPresignedURL(t *testing.T) {
	query := "sig=" + strings.Repeat("T0KEN", 200)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.Contains(r.Referer(), "T0KEN"):
			t.Error("the referrer has the signature")
		case r.Method != http.MethodGet || r.URL.RawQuery != query:
			w.WriteHeader(http.StatusForbidden)
		case r.URL.Path == "/private":
			http.Redirect(w, r, "/login.html?"+query, http.StatusFound)
		default:
			http.ServeContent(w, r, r.URL.Path, time.Unix(1e9, 0), strings.NewReader("content"))
		}
	}))
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL_S3", server.URL)
	copies := &Copies{Dir: t.TempDir()}
	path, err := copies.Get(t.Context(), Join(server.URL+"/sets?"+query, "m.onnx"))
	if text, _ := os.ReadFile(path); err != nil || string(text) != "content" || filepath.Base(path) != "m.onnx" || strings.Contains(path, "T0KEN") {
		t.Errorf("%s has %q, %v", path, text, err)
	}
	for address, want := range map[string]string{
		server.URL + "/a?sig=T0KEN":                                "expired",
		server.URL + "/private?" + query:                           "login",
		server.URL + "/%zz?sig=T0KEN":                              "escape",
		strings.Replace(server.URL, "//", "//me:T0KEN@", 1) + "/a": "403",
		"s3://id:T0KEN@sets/a":                                     "AWS_ACCESS_KEY_ID",
	} {
		if _, err := copies.Get(t.Context(), address); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "T0KEN") {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
