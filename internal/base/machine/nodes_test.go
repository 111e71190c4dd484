package machine

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
)

// numa returns the root of the files of a machine whose nodes have these lists of CPUs.
func numa(t *testing.T, allowed string, kind cores, nodes ...string) string {
	files := topology(allowed, kind)
	files["sys/devices/system/node/online"] = fmt.Sprintf("0-%d\n", len(nodes)-1)
	for i, cpus := range nodes {
		files[fmt.Sprintf("sys/devices/system/node/node%d/cpulist", i)] = cpus + "\n"
	}
	return tree(t, files)
}

func TestSpread(t *testing.T) {
	sockets := []string{"0-7", "8-15"}
	for name, c := range map[string]struct {
		allowed string
		smt     int
		nodes   []string
		threads int
		want    string // each node with its number of threads
	}{
		"one node":                  {"0-15", 1, []string{"0-15"}, 16, ""},
		"two sockets":               {"0-15", 1, sockets, 16, "[0 1 2 3 4 5 6 7]:8 [8 9 10 11 12 13 14 15]:8 "},
		"one socket is enough":      {"0-15", 1, sockets, 8, ""},
		"siblings are not cores":    {"0-15", 2, sockets, 8, "[0 1 2 3 4 5 6 7]:4 [8 9 10 11 12 13 14 15]:4 "},
		"an affinity across nodes":  {"5-8", 1, sockets, 4, "[5 6 7]:3 [8]:1 "},
		"an affinity within a node": {"8-11", 1, sockets, 6, ""},
		"a node without CPUs":       {"6-9", 1, []string{"0-7", "", "8-15"}, 4, "[6 7]:2 [8 9]:2 "},
	} {
		got, spread := "", spreadBelow(numa(t, c.allowed, cores{16 / c.smt, c.smt, 0}, c.nodes...), c.threads)
		for len(spread) > 0 {
			n := 1
			for n < len(spread) && slices.Equal(spread[n], spread[0]) {
				n++
			}
			got, spread = got+fmt.Sprintf("%v:%d ", spread[0], n), spread[n:]
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// Workers do not know of each other. Three with five threads each would all pin two to the same node of four cores.
func TestWorkersThatShareAMachineAreNotPinned(t *testing.T) {
	root := numa(t, "0-31", cores{16, 2, 0}, "0-7", "8-15", "16-23", "24-31")
	threads := threadsFor(32, 0, speedsBelow(root))
	for workers := 1; workers <= threads; workers++ {
		if pinned := spreadBelow(root, threads/workers) != nil; pinned != (workers == 1) {
			t.Errorf("%d workers: pinned is %v", workers, pinned)
		}
	}
}

func TestNodesTouchEqualPartsOfTheWeights(t *testing.T) {
	for allowed, want := range map[string][3]int{ // large pages of each node
		"0-5": {2, 2, 2},
		"3-4": {0, 3, 3},
		"0-1": {},
	} {
		memory := slices.Repeat([]byte{1}, 6*LargePage)
		var mu sync.Mutex
		var touched [3]int
		interleave(memory, nodesBelow(numa(t, allowed, cores{6, 1, 0}, "0-1", "2-3", "4-5")), func(node Node, touch func()) {
			mu.Lock()
			defer mu.Unlock()

			before := bytes.Count(memory, []byte{0})
			touch()
			touched[node[0]/2] = (bytes.Count(memory, []byte{0}) - before) * os.Getpagesize() / LargePage
		})
		if touched != want {
			t.Errorf("CPUs %s: the nodes touched %v large pages, want %v", allowed, touched, want)
		}
	}
}
