package machine

import (
	"slices"
	"strconv"
)

// Node is a NUMA node, such as a socket. It lists the node's logical CPUs that the process may use.
type Node []int64

// Spread assigns each of the given number of threads to a NUMA node. Consecutive threads share a node, and each node
// gets threads in proportion to its cores.
//
// It returns nil if a single node has enough cores for all threads, or if the threads need at most half of all cores,
// as when several workers share a machine. In these cases the operating system places threads better, because it also
// sees the other programs.
func Spread(threads int) []Node { return spreadBelow("/", threads) }

// spreadBelow implements Spread. It reads /proc and /sys under the given root directory.
func spreadBelow(root string, threads int) []Node {
	var owners []Node // the NUMA node of each usable core
	for _, node := range nodesBelow(root) {
		cores := len(speedsOf(root, node))
		if cores == 0 || cores >= threads {
			return nil
		}
		owners = append(owners, slices.Repeat([]Node{node}, cores)...)
	}
	if len(owners) == 0 || 2*threads <= len(owners) {
		return nil
	}

	spread := make([]Node, threads)
	for i := range spread {
		spread[i] = owners[(2*i+1)*len(owners)/(2*threads)]
	}
	return spread
}

// nodesBelow returns the NUMA nodes on which the process may run, or nil if there are fewer than two.
func nodesBelow(root string) (nodes []Node) {
	const dir = "sys/devices/system/node"
	online := cpuList(read(root, dir, "online"))
	if len(online) < 2 {
		return nil
	}

	usable := usableCPUs(root)
	for _, id := range online {
		cpus := cpuList(read(root, dir, "node"+strconv.FormatInt(id, 10), "cpulist"))
		cpus = slices.DeleteFunc(cpus, func(cpu int64) bool { return !slices.Contains(usable, cpu) })
		if len(cpus) > 0 {
			nodes = append(nodes, cpus)
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	return nodes
}
