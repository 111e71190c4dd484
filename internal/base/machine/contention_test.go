package machine

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

func TestWaitForCPU(t *testing.T) {
	dir := t.TempDir()
	for thread, schedstat := range map[string]string{"1": "3000000000 1000000000 7\n", "2": "1000000000 3000000000 9\n", "3": ""} {
		if err := os.Mkdir(filepath.Join(dir, thread), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, thread, "schedstat"), []byte(schedstat), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	now := threadTimesBelow(dir)
	for name, c := range map[string]struct {
		earlier ThreadTimes
		want    float64
	}{
		"since the start":     {ThreadTimes{}, 0.5},
		"lately":              {ThreadTimes{Running: 3 * time.Second, Waiting: time.Second}, 0.75},
		"nearly idle":         {ThreadTimes{Running: 3999 * time.Millisecond, Waiting: 3990 * time.Millisecond}, 0},
		"a thread has exited": {ThreadTimes{Running: 5 * time.Second}, 0},
	} {
		if got := now.WaitSince(c.earlier, time.Minute); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
	if got := now.WaitSince(ThreadTimes{}, 5*time.Second); got != 0.2 {
		t.Errorf("a process that got 4 of 5 usable seconds: %v", got)
	}
	if got := threadTimesBelow(filepath.Join(dir, "missing")); got != (ThreadTimes{}) {
		t.Errorf("without /proc: %v", got)
	}
	if got := AllowedCPUs(); len(got) != runtime.NumCPU() {
		t.Errorf("the allowed CPUs are %v", got)
	}
}
