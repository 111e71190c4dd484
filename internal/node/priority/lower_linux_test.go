package priority

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestLowerReachesAllThreads(t *testing.T) {
	if err := Lower(); err != nil {
		t.Fatal(err)
	}
	threads, _ := filepath.Glob("/proc/self/task/*/stat")
	if len(threads) < 2 {
		t.Fatalf("threads: %v", threads)
	}
	for _, path := range threads {
		stat, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if n, _ := strconv.Atoi(strings.Fields(string(stat))[18]); n < 10 {
			t.Errorf("%s: nice %d", path, n)
		}
	}
}
