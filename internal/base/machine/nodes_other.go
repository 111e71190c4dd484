//go:build !linux

package machine

// Run calls f anywhere: only Linux reports memory nodes.
func (Node) Run(f func()) { f() }
