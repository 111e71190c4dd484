package remote

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"
)

// Old copies make room for a new one, the least recently used first. Those of the last day stay.
func TestCopiesAreBounded(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Unix(1e9, 0), strings.NewReader(strings.Repeat("x", 100)))
	}))
	defer server.Close()
	c, places := &Copies{Dir: t.TempDir(), limit: 350}, map[string]string{}
	get := func(name string, daysAgo int, want string) {
		t.Helper()
		var err error
		if places[name], err = c.Get(t.Context(), server.URL+"/"+name+"/data.csv"); err == nil {
			err = os.Chtimes(c.usedFile(places[name]), time.Time{}, time.Now().AddDate(0, 0, -daysAgo))
		}
		left := ""
		for _, name := range strings.Split("abcdefg", "") {
			if _, err := os.Stat(places[name]); err == nil {
				left += name
			}
		}
		if err != nil || left != want {
			t.Fatalf("after %s, %s are left, want %s; %v", name, left, want, err)
		}
	}
	get("a", 9, "a")
	get("b", 8, "ab")
	get("c", 7, "abc")
	get("a", 0, "abc")
	get("d", 0, "acd")
	get("e", 0, "ade")
	get("f", 0, "adef")
}
