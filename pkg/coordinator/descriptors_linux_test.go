package coordinator

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

func TestQueuedJobsHoldNoFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		id := g.submit(g.leader(), "a")
		for _, n := range g.nodes {
			g.eventually("queued run", func() bool {
				run, err := n.c.recorder.Store.Open(id)
				return err == nil && !run.Ended()
			})
		}
		synctest.Wait()

		descriptors, err := filepath.Glob("/proc/self/fd/*")
		if err != nil || len(descriptors) == 0 {
			t.Fatalf("found no file descriptors: %v", err)
		}
		for _, descriptor := range descriptors {
			path, _ := os.Readlink(descriptor) // The descriptor with which Glob read the directory is gone.
			for _, n := range g.nodes {
				if strings.HasPrefix(path, n.c.recorder.Dir) {
					t.Errorf("%s is open", path)
				}
			}
		}
	})
}
