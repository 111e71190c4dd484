package machine

import (
	"slices"
	"strconv"
)

// Node is a memory node (NUMA), such as a socket: the numbers of those of its logical CPUs that the process may use.
type Node []int64

// Spread returns the memory node of each of a number of threads. Neighbors share a node, and nodes get threads in
// proportion to their CPUs. It returns nil if one node has a core for each thread: the system then places them better,
// because it knows the other programs.
func Spread(threads int) []Node { return spreadBelow("/", threads) }

// spreadBelow implements Spread with the files of Linux below root.
func spreadBelow(root string, threads int) []Node {
	const dir = "sys/devices/system/node"
	online := cpuList(read(root, dir, "online"))
	if len(online) < 2 {
		return nil
	}
	var owners []Node // of each usable CPU
	usable, nodes := usableCPUs(root), 0
	for _, id := range online {
		node := Node(slices.DeleteFunc(cpuList(read(root, dir, "node"+strconv.FormatInt(id, 10), "cpulist")),
			func(cpu int64) bool { return !slices.Contains(usable, cpu) }))
		if len(speedsOf(root, node)) >= threads {
			return nil
		}
		owners, nodes = append(owners, slices.Repeat([]Node{node}, len(node))...), nodes+min(len(node), 1)
	}
	if nodes < 2 {
		return nil
	}
	spread := make([]Node, threads)
	for i := range spread {
		spread[i] = owners[(2*i+1)*len(owners)/(2*threads)]
	}
	return spread
}
