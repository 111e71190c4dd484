package machine

import (
	"fmt"
	"slices"
	"testing"
)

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
		files := topology(c.allowed, cores{16 / c.smt, c.smt, 0})
		files["sys/devices/system/node/online"] = fmt.Sprintf("0-%d\n", len(c.nodes)-1)
		for i, cpus := range c.nodes {
			files[fmt.Sprintf("sys/devices/system/node/node%d/cpulist", i)] = cpus + "\n"
		}
		got, spread := "", spreadBelow(tree(t, files), c.threads)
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
