package display

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressShowsTheTimeThatRemains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		show, _ := NewCounter(&out)
		for _, done := range []int64{100, 700, 730, 760, 5} { // it resumes, slows down, and begins again
			show("decoding", done, 900)
			time.Sleep(rateWindow)
		}
		if want := "decoding: 760 of 900, 2m20s left\ndecoding: 5 of 900\n"; !strings.HasSuffix(out.String(), want) {
			t.Errorf("got\n%swant\n%s", &out, want)
		}
	})
}
