package machine

import (
	"slices"
	"strconv"
)

// Node is a memory node (NUMA), such as a socket: the numbers of those of its logical CPUs that the process may use.
type Node []int64

// Spread returns the memory node of each of a number of threads. Neighbors share a node, and nodes get threads in
// proportion to their cores.
//
// It returns nil if one node has a core for each thread, or if the threads take at most half of all cores, as those of
// several local workers do. The system then places them better, because it knows the other programs.
func Spread(threads int) []Node { return spreadBelow("/", threads) }

// spreadBelow implements Spread with the files of Linux below root.
func spreadBelow(root string, threads int) []Node {
	var owners []Node // of each usable core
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

// nodesBelow returns the nodes on which the process may run, or nil unless there are several.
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
