package web

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLongResponsesAreKeptAlive(t *testing.T) {
	for _, c := range []struct {
		query          string
		takes          time.Duration
		status, spaces int
	}{{"", time.Hour, 422, 0}, {"?keep_alive", time.Second, 422, 0}, {"?keep_alive", 70 * time.Second, 200, 3}} {
		synctest.Test(t, func(t *testing.T) {
			got := httptest.NewRecorder()
			keepAlive(func(w http.ResponseWriter, r *http.Request) {
				time.Sleep(c.takes)
				text, _ := io.ReadAll(r.Body)
				refuse(w, http.StatusUnprocessableEntity, errors.New(string(text)))
			})(got, httptest.NewRequest("POST", "/"+c.query, strings.NewReader("no")))

			if want := strings.Repeat(" ", c.spaces) + `{"error":"no"}`; got.Code != c.status || got.Body.String() != want || got.Flushed != (c.spaces > 0) {
				t.Errorf("%+v: got %d %q", c, got.Code, got.Body)
			}
		})
	}
}
