package machine

import (
	"os"
	"sync"
	"unsafe"
)

// Interleave spreads the memory of a slice, up to its capacity, over the NUMA nodes of the process, one huge page at a
// time. The slice must be newly allocated and all zeros. Interleave is meant for weights, which one goroutine fills and
// all threads read. Linux places a page on the node that first writes to it, so the bandwidth of one node would
// otherwise limit all threads.
//
// Interleave works by touching each page from the desired node. Unlike a memory policy, this needs no privileges in a
// container, and Linux can still migrate the pages to a worker that stays on one node. Pages that Go has used before
// stay where they are.
func Interleave[T byte | int8 | uint16 | float32](s []T) {
	size := cap(s) * int(unsafe.Sizeof(s[0]))
	if size < LargePage/2 {
		return
	}
	interleave(unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(s))), size), nodesBelow("/"), Node.Run)
}

// interleave writes a zero to each page of memory from the NUMA node that should own the page. The run callback
// executes a function on a given node.
func interleave(memory []byte, nodes []Node, run func(Node, func())) {
	base, page := uintptr(unsafe.Pointer(unsafe.SliceData(memory))), os.Getpagesize()

	var all sync.WaitGroup
	for i, node := range nodes {
		touch := func() {
			for at := 0; at < len(memory); at += page {
				if int((base+uintptr(at))/LargePage)%len(nodes) == i {
					memory[at] = 0
				}
			}
		}
		all.Go(func() { run(node, touch) })
	}
	all.Wait()
}
