package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
)

// newLaptop returns a world with the one machine "laptop", which has the examples. Its network is its own,
// so the default ports are free there, and commands without an address reach no other cluster.
func newLaptop(t *testing.T) *world {
	needsNamespaces(t)
	network, err := netns.New(1)
	noError(t, err)
	t.Cleanup(func() { noError(t, network.Close()) })

	w := &world{homes: newHomes(t, 0), hosts: map[string]netns.Host{"laptop": network.Hosts[0]}}
	examples, err := filepath.Abs(filepath.Join("..", "..", "..", "examples"))
	noError(t, err)
	noError(t, os.Mkdir(filepath.Join(w.dir, "laptop"), 0o700))
	noError(t, os.Symlink(examples, filepath.Join(w.dir, "laptop", "examples")))
	return w
}

// startNodes starts commands on the laptop at the same instant. It returns the names of the processes, which include
// round, by the data directory that each has announced.
func (w *world) startNodes(round string, commands ...string) map[string]string {
	var names []string
	for i, command := range commands {
		args := strings.Fields(command)
		names = append(names, fmt.Sprintf("%s.%d.%s", args[len(args)-1], i, round))
		args = w.on("laptop", args)
		w.start(names[i], args[0], nil, args[1:]...)
	}

	byDir := map[string]string{}
	for _, name := range names {
		w.until(name+" has started", func() bool { return strings.Contains(w.output(name), ` started"`) })
		dir := regexp.MustCompile(`"dir":"([^"]+)"`).FindStringSubmatch(w.output(name))
		if dir == nil {
			w.t.Fatalf("%s does not say where it keeps its data:\n%s", name, w.output(name))
		}
		byDir[strings.TrimPrefix(dir[1], filepath.Join(w.dir, "laptop", ".lockstep", "nodes", "laptop")+"/")] = name
	}
	return byDir
}

// awaitIDs waits until exactly these workers are alive.
func (w *world) awaitIDs(want ...string) {
	w.foreground("laptop", "lockstep", "cluster", "ready")
	w.until(fmt.Sprint("the workers ", want), func() bool {
		var nodes struct {
			Workers []struct {
				ID    string
				Alive bool
			}
		}
		noError(w.t, json.Unmarshal([]byte(w.foreground("laptop", "lockstep", "nodes", "--json")), &nodes))

		var alive []string
		for _, worker := range nodes.Workers {
			if worker.Alive {
				alive = append(alive, worker.ID)
			}
		}
		slices.Sort(alive)
		return slices.Equal(alive, want)
	})
}

func TestNodesWithoutFlagsFindTheirData(t *testing.T) {
	w := newLaptop(t)
	start := func(round string, dirs []string, commands ...string) map[string]string {
		nodes := w.startNodes(round, commands...)
		if diff := cmp.Diff(dirs, slices.Sorted(maps.Keys(nodes))); diff != "" {
			t.Fatalf("the data directories in round %s: %s", round, diff)
		}
		for _, name := range nodes {
			if !strings.Contains(w.output(name), "serving only this user") {
				t.Errorf("%s is open to other users:\n%s", name, w.output(name))
			}
		}
		w.awaitIDs("laptop-w1", "laptop-w2", "laptop-w3")
		return nodes
	}

	all := []string{"coordinator-c1", "worker1", "worker2", "worker3"}
	nodes := start("first", all, "coordinator", "worker", "worker", "lockstep worker")
	job := []string{"examples/digits/job.yaml", "--set", "steps=3"}
	w.foreground("laptop", append([]string{"lockstep", "submit", "--watch"}, job...)...)

	w.kill(nodes["worker2"])
	nodes["worker2"] = start("kill", []string{"worker2"}, "lockstep worker")["worker2"]

	w.interrupt(nodes["worker1"])
	w.interrupt(nodes["worker3"])
	w.kill(nodes["worker2"])
	w.kill(nodes["coordinator-c1"])
	start("restart", all, "lockstep worker", "worker", "worker", "lockstep coordinator")

	w.foreground("laptop", "lockstep", "download", "digits-1", "--out", "cluster.safetensors")
	w.foreground("laptop", append([]string{"lockstep", "train", "--out", "train.safetensors"}, job...)...)
	w.foreground("laptop", "cmp", "cluster.safetensors", "train.safetensors")
}
