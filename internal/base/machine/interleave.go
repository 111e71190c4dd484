package machine

import (
	"os"
	"sync"
	"unsafe"
)

// Interleave distributes the capacity of s over the memory nodes of the process, in pieces of a large page. s must be
// newly allocated, and all zeros. It is for weights, which one goroutine fills and all threads read: Linux puts a page
// on the node that writes to it first, whose bandwidth would then limit all threads.
//
// Unlike a memory policy, the first touch needs no privilege in a container, and lets Linux move the pages to a
// worker that stays on one node. Pages that Go has used before stay where they are.
func Interleave[T byte | int8 | uint16 | float32](s []T) {
	size := cap(s) * int(unsafe.Sizeof(s[0]))
	if size < LargePage/2 {
		return
	}
	interleave(unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(s))), size), nodesBelow("/"), Node.Run)
}

// interleave writes a zero to each page of memory. run calls a function on a node.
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
