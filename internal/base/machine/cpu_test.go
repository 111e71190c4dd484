package machine

import (
	"runtime"
	"testing"
)

func TestServeNetwork(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		variable              string
		asked, threads, procs int
	}{{"", 0, 4, 6}, {"", 4, 4, 6}, {"", 3, 3, 4}, {"", 9, 9, 4}, {"", -1, -1, 4}, {"4", 0, 4, 4}} {
		t.Setenv("GOMAXPROCS", c.variable)
		runtime.GOMAXPROCS(4)
		threads := ServeNetwork(c.asked)
		if again := ServeNetwork(threads); threads != c.threads || again != threads || runtime.GOMAXPROCS(0) != c.procs {
			t.Errorf("%+v: %d threads, then %d, on %d processors", c, threads, again, runtime.GOMAXPROCS(0))
		}
	}
}
