//go:build !linux

package machine

// Run calls f without pinning it, because NUMA nodes are supported only on Linux.
func (Node) Run(f func()) { f() }
